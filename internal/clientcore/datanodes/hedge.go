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
	began := time.Now()                    // not sending.Began, which for a stream includes the wait for its source
	delay := d.Slow.limit(len(c.Data)) / 2 // after which the pipeline is late
	hedgeEnded := make(chan struct{})
	timer := time.AfterFunc(delay, func() {
		defer close(hedgeEnded)
		if direct = d.hedge(ctx, c, targets, sending, delay); direct != nil {
			cancel() // ends the pipeline
		}
	})
	reply, err = send(ctx)
	cancel() // ends the hedge, if it has begun
	if !timer.Stop() {
		<-hedgeEnded
	}
	if err == nil { // the pipeline has finished after all
		direct = nil
	}
	allByPipeline := err == nil && len(reply.Failed) == 0
	allDirectly := direct != nil && cmp.Or(direct...) == nil
	if allByPipeline || allDirectly {
		d.Slow.observe(len(c.Data), time.Since(began))
	}
	return reply, direct, err
}

// hedge races direct writes to the targets against a pipeline that is late. It begins at once if the pipeline lags,
// and otherwise when the pipeline has not moved for delay. It returns one error per target, or nil to leave the chunk
// to the pipeline.
//
// While the pipeline still takes bytes, the client's own link may be what is slow, and more
// requests would make it slower. So a hedge is called off when the pipeline moves before any
// direct write has succeeded, and the next one waits for a much longer pause.
func (d *Caller) hedge(ctx context.Context, c Chunk, targets []protocol.Target, sending *progress, delay time.Duration) []error {
	pause := delay
	beginAtOnce := d.pipelineLags(sending, delay)
	// If the second target is local too, all may run on this machine, and their speeds can be compared.
	var local dfs.NodeID
	if d.Local.Has(targets[0]) && !d.Local.Has(targets[1]) {
		local = targets[0].ID
	}
	for beginAtOnce || sending.awaitPause(ctx, pause) {
		beginAtOnce = false
		select {
		case d.hedges <- struct{}{}:
		case <-ctx.Done():
			return nil
		}
		select {
		case <-sending.moved: // drop the token of an earlier movement, which must not call off this hedge
		default:
		}
		lastMove := sending.lastMove()
		hedgeCtx, cancel := context.WithCancel(ctx)
		errs := d.race(race{
			targets: targets, needed: c.Needed, cancel: cancel, callOff: sending.moved, local: local, began: time.Now(),
			// A target that answers at once may have had all of the pipeline's time to store the chunk. The other
			// targets get as long.
			grace: time.Since(sending.Began),
			put: func(i int) error {
				_, err := d.put(hedgeCtx, c, targets[i:i+1], putOptions{hedged: true})
				return err
			},
		})
		cancel()
		<-d.hedges
		switch {
		case errs == nil: // called off
			pause = max(delay, stragglerFactor*time.Since(lastMove))
		case cmp.Or(errs...) == nil, slices.Contains(errs, ErrSlow): // all hold the chunk, or the straggler is found
			return errs
		default:
			return nil // the pipeline may still reach a target that the client cannot
		}
	}
	return nil
}

// pipelineLags tells whether a late pipeline takes its bytes much more slowly than other pipelines do. It is false
// once all bytes are sent, and as long as the client does not know how long such a write usually takes.
func (d *Caller) pipelineLags(p *progress, trialPeriod time.Duration) bool {
	moved := p.Moved.Load()
	if moved >= p.Size || !d.Slow.knowsUsual(int(p.Size)) {
		return false
	}
	return d.writes.Lags(&p.Transfer, moved, time.Since(p.Began), trialPeriod)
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
