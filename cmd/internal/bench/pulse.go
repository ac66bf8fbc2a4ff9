package bench

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// afterError is how long a pulse waits after an error, so that one that comes
// at once is not repeated as fast as the processor can.
const afterError = 10 * time.Millisecond

// pulse is a background load: it repeats an operation during a fault, and measures for how long none succeeded.
// Each worker has one operation in flight. To measure one fault, call watch, cause the fault, call happened, and
// then call outage.
type pulse struct {
	work  Work
	every time.Duration // the interval between one worker's operations; 0: as fast as it can

	mu      sync.Mutex
	tally   tally         // latencies, errors and bytes of all operations
	latest  time.Time     // of the last success
	longest time.Duration // gap between two successes, since watch
	since   time.Time     // set by happened: a success begun after it ends the outage; zero outside an outage
	over    chan struct{} // closed when the outage ends
	next    int64         // the number of the next operation

	cancel context.CancelFunc
	wg     sync.WaitGroup
	began  time.Time
}

// startPulse starts concurrency workers that repeat work until stop is called.
func startPulse(ctx context.Context, concurrency int, every time.Duration, work Work) *pulse {
	ctx, cancel := context.WithCancel(ctx)
	now := time.Now()
	p := &pulse{work: work, every: every, cancel: cancel, latest: now, began: now, over: make(chan struct{})}
	for range concurrency {
		p.wg.Go(func() { p.run(ctx) })
	}
	return p
}

// stop ends the workers, and returns the totals. Operations that are still under way do not count.
func (p *pulse) stop(name string, concurrency int) Result {
	p.cancel()
	p.wg.Wait()
	return p.tally.result(name, concurrency, time.Since(p.began).Seconds())
}

func (p *pulse) run(ctx context.Context) {
	for ctx.Err() == nil {
		p.mu.Lock()
		i := p.next
		p.next++
		p.mu.Unlock()
		began := time.Now()
		bytes, err := p.work(ctx, i)
		if ctx.Err() != nil {
			return
		}
		p.record(began, time.Now(), bytes, err)
		wait := p.every - time.Since(began)
		if err != nil {
			wait = max(wait, afterError)
		}
		if wait > 0 && dfs.Sleep(ctx, wait) != nil {
			return
		}
	}
}

func (p *pulse) record(began, ended time.Time, bytes int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tally.add(ended.Sub(began), bytes, err)
	if err != nil {
		return
	}
	p.longest = max(p.longest, ended.Sub(p.latest))
	p.latest = ended
	if !p.since.IsZero() && began.After(p.since) {
		p.since = time.Time{}
		close(p.over)
	}
}

// watch forgets how long earlier outages were.
func (p *pulse) watch() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longest = 0
	p.over = make(chan struct{})
	p.since = time.Time{}
}

// happened says that the fault is complete: the outage is over when something
// that begins from now on is acknowledged.
func (p *pulse) happened() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.since = time.Now()
}

// outage waits until the outage is over, and returns the longest time since watch without a success. The time
// that it took to cause the fault counts only as far as no operation succeeded in it.
func (p *pulse) outage(ctx context.Context) (time.Duration, error) {
	p.mu.Lock()
	over := p.over
	p.mu.Unlock()
	select {
	case <-ctx.Done():
		return 0, ctx.Err()
	case <-over:
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.longest, nil
}
