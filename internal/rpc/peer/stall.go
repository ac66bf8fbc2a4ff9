package peer

import (
	"context"
	"errors"
	"io"
	"time"
)

// ErrStalled is the cause of a context that a StallGuard ended.
var ErrStalled = errors.New("the transfer stalled")

// StallGuard ends its context when Moved has not been called for its limit.
type StallGuard struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	limit  time.Duration
}

// WatchStall returns a child of ctx that ends when nothing has moved for limit, or
// when Stop is called. The caller must call Stop.
func WatchStall(ctx context.Context, limit time.Duration) (context.Context, *StallGuard) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(limit, func() { cancel(ErrStalled) })
	return ctx, &StallGuard{ctx: ctx, cancel: cancel, timer: timer, limit: limit}
}

// Moved reports progress, and so restarts the timer. It does not revive a context that has ended.
func (g *StallGuard) Moved() { g.timer.Reset(g.limit) }

// Stalled tells whether the context ended because nothing moved.
func (g *StallGuard) Stalled() bool { return errors.Is(context.Cause(g.ctx), ErrStalled) }

// Abort ends the context with a cause, unless it has ended.
func (g *StallGuard) Abort(cause error) { g.cancel(cause) }

// Stop ends the context and releases the timer.
func (g *StallGuard) Stop() {
	g.cancel(nil)
	g.timer.Stop()
}

// Paced returns a reader that calls Moved each time it has read the given number of bytes from r. So a sender that
// only trickles single bytes counts as stalled.
func (g *StallGuard) Paced(r io.Reader, bytes int) io.Reader {
	return &pacedReader{r: r, g: g, pace: bytes}
}

type pacedReader struct {
	r    io.Reader
	g    *StallGuard
	pace int // bytes that count as progress
	got  int // bytes read since the last call of Moved
}

func (r *pacedReader) Read(p []byte) (int, error) {
	n, err := r.r.Read(p)
	if r.got += n; r.got >= r.pace {
		r.got = 0
		r.g.Moved()
	}
	return n, err
}
