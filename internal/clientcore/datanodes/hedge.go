package datanodes

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// maxHedges is how many pipelines of a client are hedged at once. It bounds the load that
// hedging adds to a cluster that is overloaded already.
const maxHedges = 2

// PutPipeline sends a chunk to the first of targets, which forwards it to the others. The error
// is about the first one; the reply says what became of the rest.
//
// A pipeline does not show which of its nodes holds it up. So when it is late and lags, it is hedged:
// the chunk is also sent to each target directly. If the direct writes finish first, direct has one
// error per target, as from PutEach, and the caller must ignore reply and err. Otherwise direct is nil.
// The data is not touched once PutPipeline has returned.
func (d *Caller) PutPipeline(ctx context.Context, c Chunk, targets []protocol.Target) (reply protocol.ChunkReply, direct []error, err error) {
	sending := newProgress(targets[0].ID, d.Local.Has(targets[0]), len(c.Data))
	send := func(ctx context.Context) (protocol.ChunkReply, error) {
		return d.put(ctx, c, targets, putOptions{progress: sending})
	}
	if c.Stream != nil {
		sending = c.Stream.sending
		send = func(ctx context.Context) (protocol.ChunkReply, error) { return c.Stream.finish(ctx, c) }
	}
	if len(targets) == 1 {
		reply, err = send(ctx)
		return reply, nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer d.writes.Track(&sending.Transfer)()
	began, delay := time.Now(), d.Slow.limit(len(c.Data))/2 // the time that a stream has waited for its source does not count
	ended := make(chan struct{})
	timer := time.AfterFunc(delay, func() {
		defer close(ended)
		if direct = d.hedge(ctx, c, targets, sending, delay); direct != nil {
			cancel()
		}
	})
	reply, err = send(ctx)
	if cancel(); !timer.Stop() {
		<-ended
	}
	if err == nil {
		direct = nil
	}
	if err == nil && len(reply.Failed) == 0 || direct != nil && cmp.Or(direct...) == nil {
		d.Slow.observe(len(c.Data), time.Since(began))
	}
	return reply, direct, err
}

// hedge races direct writes against a pipeline that is late. It returns nil to leave the chunk
// to the pipeline.
//
// While the pipeline still takes bytes, the client's own link may be what is slow, and more
// requests would make it slower. So a hedge is called off when the pipeline moves before any
// direct write has succeeded, and the next one waits for a much longer pause.
func (d *Caller) hedge(ctx context.Context, c Chunk, targets []protocol.Target, sending *progress, delay time.Duration) []error {
	pause := delay
	lags := d.pipelineLags(sending, delay)
	var local dfs.NodeID
	if d.Local.Has(targets[0]) && !d.Local.Has(targets[1]) {
		local = targets[0].ID
	}
	for ; lags || sending.awaitPause(ctx, pause); lags = false {
		select {
		case d.hedges <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		select {
		case <-sending.moved: // before the hedge
		default:
		}
		lastMove := sending.lastMove()
		hedging, cancel := context.WithCancel(ctx)
		errs := d.race(race{
			targets: targets, needed: c.Needed, cancel: cancel, callOff: sending.moved, local: local,
			began: time.Now(), grace: time.Since(sending.Began), // those that hold the chunk may have needed that long
			put: func(i int) error {
				_, err := d.put(hedging, c, targets[i:i+1], putOptions{hedged: true})
				return err
			},
		})
		cancel()
		<-d.hedges
		switch {
		case errs == nil:
			pause = max(delay, stragglerFactor*time.Since(lastMove))
		case cmp.Or(errs...) == nil, slices.Contains(errs, ErrSlow):
			return errs
		default:
			return nil // what the client cannot reach, the pipeline may
		}
	}
	return nil
}

// pipelineLags compares a late pipeline that still takes bytes with the others. Before the client
// knows what is usual, no pipeline is late.
func (d *Caller) pipelineLags(p *progress, trialPeriod time.Duration) bool {
	moved := p.Moved.Load()
	return moved < p.Size && d.Slow.knowsUsual(int(p.Size)) && d.writes.Lags(&p.Transfer, moved, time.Since(p.Began), trialPeriod)
}

// progress tracks how much of a request body the connection has taken, and when. A nil progress records nothing.
type progress struct {
	Transfer
	last  atomic.Int64  // nanoseconds from Began to the last movement
	moved chan struct{} // holds a token after a movement
}

func newProgress(first dfs.NodeID, local bool, size int) *progress {
	return &progress{Node: first, Local: local, Size: int64(size), Began: time.Now(), moved: make(chan struct{}, 1)}
}

func (p *progress) record(bytes int) {
	if p == nil {
		return
	}
	p.Moved.Add(int64(bytes))
	p.last.Store(int64(time.Since(p.Began)))
	select {
	case p.moved <- struct{}{}:
	default:
	}
}

func (p *progress) lastMove() time.Time { return p.Began.Add(time.Duration(p.last.Load())) }

// awaitPause waits until nothing has moved for a time. It returns false when ctx ends first.
func (p *progress) awaitPause(ctx context.Context, pause time.Duration) bool {
	for ctx.Err() == nil {
		wait := pause - time.Since(p.lastMove())
		if wait <= 0 {
			return true
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
	return false
}
