package batch

import (
	"cmp"
	"context"
	"errors"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Batcher combines concurrent requests of type Q into batches, and gives each its response of type A. It never
// waits for a batch to fill: while fewer than Limit batches are under way, a request is sent at once. Otherwise
// requests queue up, and are sent together, in order, as soon as one batch is done. A sender is a goroutine that
// sends batches one after the other.
type Batcher[Q, A any] struct {
	Start func(func()) bool     // runs a function in the background; false after shutdown
	Limit int                   // batches under way at once
	Fit   func(waiting []Q) int // how many of the first waiting requests can share a batch; at least one
	Carry func(batch []Q) []A   // sends a batch, and returns a response for each request within a bounded time

	// Traced, if set, is called instead of Carry for a batch in which some request has a trace ID.
	// The argument traces has the IDs, in the form that dfs.ParseTrace reads.
	Traced func(traces string, batch []Q) []A

	// Timeout, if not 0, is how long a batch counts towards Limit. A slower batch is not cancelled, but the next
	// batch no longer waits for it.
	Timeout time.Duration
	// Yield makes a sender yield the processor before each batch, so that callers who were woken together can all
	// queue their next requests first.
	Yield bool

	mu       sync.Mutex
	waiting  []Q              // the queue; guarded by mu
	pendings []*Pending[Q, A] // one for each request in waiting, in the same order; guarded by mu
	senders  int              // the senders that count towards Limit, and a caller in Directly; guarded by mu
	// untilAlone is how many more batches of a single request it takes until the Batcher assumes that it has only
	// one caller; see Directly. A batch of several requests resets it to aloneAfter. Guarded by mu.
	untilAlone int
}

// Pending is the caller's handle for a submitted request.
type Pending[Q, A any] struct {
	batcher  *Batcher[Q, A] // nil when the request was never queued
	trace    string         // the caller's trace ID, if the batcher has Traced
	begun    bool           // a sender has taken the request; guarded by batcher.mu
	done     chan struct{}  // closed when response is set
	response A
}

// ErrClosed says that a request was not queued, because Batcher.Start refused to start a sender.
var ErrClosed = errors.New("closed")

type togetherKey struct{}

// Together marks the context of requests that arrived at once. The first of them to submit
// yields to the others before its batch is sent.
func Together(ctx context.Context) context.Context {
	return context.WithValue(ctx, togetherKey{}, true)
}

// Ask is Submit and Wait for one request.
func (b *Batcher[Q, A]) Ask(ctx context.Context, request Q) (response A, begun bool, err error) {
	return b.Submit(ctx, request)[0].Wait(ctx)
}

// Submit queues requests next to each other, and does not wait. The caller has to Wait for each, or to Withdraw it.
// If ctx has ended or no sender can start, Submit queues nothing, and Wait returns the error.
func (b *Batcher[Q, A]) Submit(ctx context.Context, requests ...Q) []Pending[Q, A] {
	all := make([]Pending[Q, A], len(requests))
	if ctx.Err() != nil || len(all) == 0 {
		return all
	}
	trace := ""
	if b.Traced != nil {
		if found := dfs.TraceIn(ctx); found != nil {
			trace = found[0]
		}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.senders < b.Limit {
		together := ctx.Value(togetherKey{}) != nil
		if !b.startSender(together) {
			return all
		}
		b.senders++
	}
	for i := range all {
		all[i] = Pending[Q, A]{batcher: b, trace: trace, done: make(chan struct{})}
		b.pendings = append(b.pendings, &all[i])
	}
	b.waiting = append(b.waiting, requests...)
	return all
}

// startSender starts a sender. With yieldFirst, the sender first yields, so that the requests that arrived together
// with the first can queue up too. It returns false after shutdown.
func (b *Batcher[Q, A]) startSender(yieldFirst bool) bool {
	return b.Start(func() {
		GrowStack()
		if yieldFirst {
			runtime.Gosched()
		}
		b.send()
	})
}

// Wait returns the response. If ctx ends first, Wait returns the error of ctx, and withdraws the request if it is
// still queued. After shutdown it returns ErrClosed. If begun is false, the request was not sent and never will be.
func (p *Pending[Q, A]) Wait(ctx context.Context) (response A, begun bool, err error) {
	if p.batcher == nil {
		return response, false, cmp.Or(ctx.Err(), ErrClosed)
	}
	select {
	case <-p.done:
		return p.response, true, nil
	case <-ctx.Done():
	}
	if p.Withdraw() {
		return response, false, ctx.Err()
	}
	select {
	case <-p.done: // the response came just as ctx ended
		return p.response, true, nil
	default:
		return response, true, ctx.Err()
	}
}

// Waiting returns how many requests are queued.
func (b *Batcher[Q, A]) Waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting)
}

// Withdraw takes the request out of the queue, and returns false if a sender has taken it already.
func (p *Pending[Q, A]) Withdraw() bool {
	b := p.batcher
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.pendings, p); i >= 0 {
		b.waiting = slices.Delete(b.waiting, i, i+1)
		b.pendings = slices.Delete(b.pendings, i, i+1)
	}
	return !p.begun
}

// send is the loop of a sender. It sends batches until the queue is empty, or until a batch exceeds Timeout.
func (b *Batcher[Q, A]) send() {
	for {
		if b.Yield {
			runtime.Gosched()
		}
		batch, pendings := b.take()
		if len(batch) == 0 {
			return
		}
		inTime := b.runWithTimeout(func() {
			for i, response := range b.carry(batch, pendings) {
				pendings[i].response = response
				close(pendings[i].done)
			}
		})
		if !inTime {
			return
		}
	}
}

func (b *Batcher[Q, A]) carry(batch []Q, pendings []*Pending[Q, A]) []A {
	if traces := tracesOf(pendings); traces != "" {
		return b.Traced(traces, batch)
	}
	return b.Carry(batch)
}

// tracesOf returns the trace ID of the requests if all have the same, and otherwise a comma-separated list.
func tracesOf[Q, A any](pendings []*Pending[Q, A]) string {
	first := pendings[0].trace
	if !slices.ContainsFunc(pendings, func(p *Pending[Q, A]) bool { return p.trace != first }) {
		return first
	}
	var list strings.Builder
	list.Grow(len(pendings) * (len(first) + 1))
	for i, p := range pendings {
		if i > 0 {
			list.WriteByte(',')
		}
		list.WriteString(p.trace)
	}
	return list.String()
}

// runWithTimeout runs the work of a sender, and tells whether it ended within Timeout. If not, handOver has given
// the sender's place to another, and this sender must stop.
func (b *Batcher[Q, A]) runWithTimeout(work func()) bool {
	if b.Timeout == 0 {
		work()
		return true
	}
	timer := time.AfterFunc(b.Timeout, b.handOver)
	work()
	return timer.Stop()
}

// handOver releases a place that is counted in senders. If requests are queued, a new sender takes over the place,
// and the count stays as it is.
func (b *Batcher[Q, A]) handOver() {
	b.mu.Lock()
	idle := len(b.waiting) == 0
	if idle {
		b.senders--
	}
	b.mu.Unlock()
	if idle {
		return
	}
	const yieldFirst = false
	if !b.startSender(yieldFirst) {
		b.send() // after shutdown no goroutine starts, but the queued requests still need their responses
	}
}

// aloneAfter is after how many batches of a single request the Batcher assumes that it has only one caller.
const aloneAfter = 4

// Directly runs carry on the caller's goroutine and returns true, if no batch is under way and the Batcher seems to
// have only one caller. That spares the caller two goroutine switches. Meanwhile the caller counts as a sender.
// Otherwise Directly does nothing and returns false.
func (b *Batcher[Q, A]) Directly(carry func()) bool {
	b.mu.Lock()
	if b.senders != 0 || b.untilAlone != 0 {
		b.mu.Unlock()
		return false
	}
	b.senders++
	b.mu.Unlock()
	if inTime := b.runWithTimeout(carry); inTime { // otherwise the timer has called handOver
		b.handOver()
	}
	return true
}

// take removes the next batch from the queue. If the queue is empty, it counts the calling sender as ended.
func (b *Batcher[Q, A]) take() ([]Q, []*Pending[Q, A]) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 {
		b.senders--
		return nil, nil
	}
	count := b.Fit(b.waiting)
	if count > 1 {
		b.untilAlone = aloneAfter
	} else {
		b.untilAlone = max(0, b.untilAlone-1)
	}
	batch, pendings := b.waiting[:count:count], b.pendings[:count:count]
	// Copy the rest, so that the queue does not keep the requests of this batch in memory.
	b.waiting = append([]Q(nil), b.waiting[count:]...)
	b.pendings = append([]*Pending[Q, A](nil), b.pendings[count:]...)
	for _, p := range pendings {
		p.begun = true
	}
	return batch, pendings
}

// Workers is a group of goroutines that can be closed. Its Start fits Batcher.Start. The zero value is ready.
type Workers struct {
	mu      sync.Mutex
	closed  bool // guarded by mu
	running sync.WaitGroup
}

// Start runs f in the background, and returns false after close.
func (w *Workers) Start(f func()) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.closed {
		return false
	}
	w.running.Go(f)
	return true
}

// Close makes Start refuse, and waits for the goroutines that are running.
func (w *Workers) Close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.running.Wait()
}
