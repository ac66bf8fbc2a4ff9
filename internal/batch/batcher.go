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
	Fit   func(waiting []Q) int // how many, from the first on, can share a batch; at least one
	Carry func(batch []Q) []A   // a response for each request; ends by itself, in bounded time

	// Traced, if set, takes the place of Carry for a batch in which some request was asked
	// with a trace ID. Traces is the list that dfs.ParseTrace reads.
	Traced func(traces string, batch []Q) []A

	// Timeout, if not 0, is how long a batch counts towards the limit: a slow one must not
	// hold up those that could go.
	Timeout time.Duration
	// Yield lets the goroutines that can run have a turn before each batch. It is for callers
	// that are woken together.
	Yield bool

	mu      sync.Mutex
	waiting []Q              // guarded by mu
	askers  []*Pending[Q, A] // of those, in the same order; guarded by mu
	senders int              // goroutines in send; guarded by mu
	company int              // lonely after a batch of several, less 1 for each batch of one; guarded by mu
}

// Pending is a request whose response has not been taken.
type Pending[Q, A any] struct {
	of       *Batcher[Q, A] // nil when the request was never queued
	trace    string         // of who asks, if the batcher has Traced
	begun    bool           // guarded by the mutex of the batcher
	done     chan struct{}  // closed when response is set
	response A
}

// ErrClosed says that a request was not taken, because its Workers are closed.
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

// Submit queues requests side by side, unless ctx has ended, and does not wait. The caller
// has to Wait for each, or to Withdraw it.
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
		if !b.startSender(ctx.Value(togetherKey{}) != nil) {
			return all
		}
		b.senders++
	}
	for i := range all {
		all[i].of, all[i].done, all[i].trace = b, make(chan struct{}), trace
		b.askers = append(b.askers, &all[i])
	}
	b.waiting = append(b.waiting, requests...)
	return all
}

// startSender starts a sender. With company, the sender first yields, so that the requests that arrived together
// with the first can queue up too. It returns false after shutdown.
func (b *Batcher[Q, A]) startSender(company bool) bool {
	return b.Start(func() {
		GrowStack()
		if company {
			runtime.Gosched()
		}
		b.send()
	})
}

// Wait returns the response. It fails with the error of ctx, and then begun tells whether the
// request is or was under way, and with ErrClosed when the process is about to end.
func (p *Pending[Q, A]) Wait(ctx context.Context) (response A, begun bool, err error) {
	if p.of == nil {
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
	case <-p.done: // came at the same moment
		return p.response, true, nil
	default:
		return response, true, ctx.Err()
	}
}

// Waiting returns how many requests wait to go off.
func (b *Batcher[Q, A]) Waiting() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.waiting)
}

// Withdraw takes the request out of the queue, and tells whether that was in time.
func (p *Pending[Q, A]) Withdraw() bool {
	b := p.of
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if i := slices.Index(b.askers, p); i >= 0 {
		b.waiting, b.askers = slices.Delete(b.waiting, i, i+1), slices.Delete(b.askers, i, i+1)
	}
	return !p.begun
}

// send carries what waits, batch by batch, until nothing does or another sender has taken over.
func (b *Batcher[Q, A]) send() {
	for inTime := true; inTime; {
		if b.Yield {
			runtime.Gosched()
		}
		batch, askers := b.take()
		if len(batch) == 0 {
			return
		}
		inTime = b.runWithTimeout(func() {
			for i, response := range b.carry(batch, askers) {
				askers[i].response = response
				close(askers[i].done)
			}
		})
	}
}

func (b *Batcher[Q, A]) carry(batch []Q, askers []*Pending[Q, A]) []A {
	if traces := tracesOf(askers); traces != "" {
		return b.Traced(traces, batch)
	}
	return b.Carry(batch)
}

// tracesOf returns the trace ID that all askers have, or else that of each.
func tracesOf[Q, A any](askers []*Pending[Q, A]) string {
	first := askers[0].trace
	if !slices.ContainsFunc(askers, func(p *Pending[Q, A]) bool { return p.trace != first }) {
		return first
	}
	var list strings.Builder
	list.Grow(len(askers) * (len(first) + 1))
	for i, p := range askers {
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

// handOver gives the place of a sender to a new one, if anything waits.
func (b *Batcher[Q, A]) handOver() {
	b.mu.Lock()
	idle := len(b.waiting) == 0
	if idle {
		b.senders--
	}
	b.mu.Unlock()
	if !idle && !b.startSender(false) {
		b.send() // those who wait need their responses also at the end
	}
}

// lonely is after how many batches of a single request the Batcher assumes that it has only one caller.
const lonely = 4

// Directly runs carry in the place of a batch, on the caller's goroutine, if nobody else has
// asked of late, and tells whether it did. That spares a lone caller two changes of thread.
func (b *Batcher[Q, A]) Directly(carry func()) bool {
	b.mu.Lock()
	free := b.senders == 0 && b.company == 0
	if free {
		b.senders++
	}
	b.mu.Unlock()
	if free && b.runWithTimeout(carry) {
		b.handOver()
	}
	return free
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
	if b.company = max(0, b.company-1); count > 1 {
		b.company = lonely
	}
	batch, askers := b.waiting[:count:count], b.askers[:count:count]
	b.waiting, b.askers = append([]Q(nil), b.waiting[count:]...), append([]*Pending[Q, A](nil), b.askers[count:]...)
	for _, a := range askers {
		a.begun = true
	}
	return batch, askers
}

// Workers are goroutines that are begun when there is something to do. The zero
// value is ready.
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

// Close waits for those that are running.
func (w *Workers) Close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.running.Wait()
}
