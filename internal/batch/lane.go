package batch

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

const (
	// laneTimeout is how long a batch may hold up the next one of its lane; see Batcher.Timeout.
	laneTimeout = 20 * time.Millisecond
	// laneBackoff is how long a server gets no batches after it has refused a whole batch.
	laneBackoff = time.Second
)

// Crew owns the goroutines of some lanes.
type Crew struct {
	Workers
	ctx    context.Context
	cancel context.CancelFunc
}

// NewCrew returns a Crew, which has to be closed.
func NewCrew() *Crew {
	c := new(Crew)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	return c
}

// Context ends with Close.
func (c *Crew) Context() context.Context { return c.ctx }

// Close cuts off the batches that are under way, and waits for their goroutines.
func (c *Crew) Close() {
	c.cancel()
	c.Workers.Close()
}

// Lane queues the requests of one kind for one server, and sends them one batch at a time. A request that fails
// with frame.ErrAlone was not carried out, and the caller should send it by itself.
type Lane[Q, A any] struct {
	queue   Batcher[Q, frame.Result[A]]
	send    func(context.Context, []Q) []frame.Result[A]
	refused atomic.Pointer[time.Time] // when the server last refused a whole batch; nil if it never has
}

// NewLane makes a Lane. The function send sends one batch to the server, within a bounded time. It returns a result
// for each request, or nil when the server has refused the batch and done nothing.
func NewLane[Q, A any](crew *Crew, send func(context.Context, []Q) []frame.Result[A]) *Lane[Q, A] {
	l := &Lane[Q, A]{send: send}
	l.queue = Batcher[Q, frame.Result[A]]{
		Start: crew.Start, Limit: 1, Timeout: laneTimeout, Yield: true,
		Fit:   func(waiting []Q) int { return min(len(waiting), frame.MaxItems) },
		Carry: func(requests []Q) []frame.Result[A] { return l.Carry(crew.ctx, requests) },
		Traced: func(traces string, requests []Q) []frame.Result[A] {
			return l.Carry(dfs.Traced(crew.ctx, traces), requests)
		},
	}
	return l
}

// Carry sends 1 to frame.MaxItems requests as one batch, bypassing the queue. If the server refuses the batch, or
// has refused one within the last second, all results are frame.ErrAlone.
func (l *Lane[Q, A]) Carry(ctx context.Context, requests []Q) []frame.Result[A] {
	if at := l.refused.Load(); at == nil || time.Since(*at) > laneBackoff {
		if results := l.send(ctx, requests); results != nil {
			return results
		}
		l.refused.Store(new(time.Now()))
	}
	return frame.Failed[A](len(requests), frame.ErrAlone)
}

// Submit queues a request, and returns the function that waits for its result. That function fails with
// frame.ErrAlone if the request was not carried out. It fails with the error of ctx if ctx ends while the request is
// under way; the lane may then still be reading the request.
func (l *Lane[Q, A]) Submit(ctx context.Context, request Q) (wait func() (A, error)) {
	_, wait = l.Begin(ctx, request)
	return wait
}

// Begin is Submit that also returns a channel, which is closed when the result is there. If the request was never
// queued, the channel is nil and wait fails at once. After wait has returned a result, it may be called again.
func (l *Lane[Q, A]) Begin(ctx context.Context, request Q) (done <-chan struct{}, wait func() (A, error)) {
	pending := &l.queue.Submit(ctx, request)[0]
	return pending.done, func() (A, error) {
		result, begun, err := pending.Wait(ctx)
		if !begun {
			err = frame.ErrAlone
		}
		return result.Response, cmp.Or(err, result.Err)
	}
}

// Directly is Batcher.Directly: a lone caller may send its request in another way.
func (l *Lane[Q, A]) Directly(send func()) bool { return l.queue.Directly(send) }

// Ask sends a request and waits for its result. For a lone caller, it sends on the caller's own goroutine.
func (l *Lane[Q, A]) Ask(ctx context.Context, request Q) (A, error) {
	var result frame.Result[A]
	if ctx.Err() == nil && l.Directly(func() { result = l.Carry(ctx, []Q{request})[0] }) {
		return result.Response, result.Err
	}
	return l.Submit(ctx, request)()
}
