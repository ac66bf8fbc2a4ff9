package bench

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// errorBackoff is the least pause after an error, so that an operation that fails at once does not spin.
const errorBackoff = 10 * time.Millisecond

// noInterval makes a pulse repeat its operation as fast as it can.
const noInterval = 0

// pulse is a background load: it repeats an operation during a fault, and measures for how long none succeeded.
// Each worker has one operation in flight. To measure one fault, call beforeFault, cause the fault, call afterFault,
// and then call outage.
type pulse struct {
	work  Work
	every time.Duration // the interval between one worker's operations, or noInterval

	mu          sync.Mutex
	tally       tally         // latencies, errors and bytes of all operations
	lastSuccess time.Time     // when the last successful operation ended
	longestGap  time.Duration // between two successes, since beforeFault
	faultAt     time.Time     // set by afterFault, and zero again once the outage has ended
	over        chan struct{} // closed when the outage ends
	next        int64         // the number of the next operation

	cancel context.CancelFunc
	wg     sync.WaitGroup
	began  time.Time
}

// startPulse starts concurrency workers that repeat work until stop is called.
func startPulse(ctx context.Context, concurrency int, every time.Duration, work Work) *pulse {
	ctx, cancel := context.WithCancel(ctx)
	now := time.Now()
	p := &pulse{work: work, every: every, cancel: cancel, lastSuccess: now, began: now, over: make(chan struct{})}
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
			wait = max(wait, errorBackoff)
		}
		if wait > 0 && dfs.Sleep(ctx, wait) != nil {
			return
		}
	}
}

// record counts an operation. The first success that began after the fault ends the outage.
func (p *pulse) record(began, ended time.Time, bytes int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.tally.add(ended.Sub(began), bytes, err)
	if err != nil {
		return
	}
	p.longestGap = max(p.longestGap, ended.Sub(p.lastSuccess))
	p.lastSuccess = ended
	if !p.faultAt.IsZero() && began.After(p.faultAt) {
		p.faultAt = time.Time{}
		close(p.over)
	}
}

// beforeFault starts the measurement of a new outage.
func (p *pulse) beforeFault() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.longestGap = 0
	p.over = make(chan struct{})
	p.faultAt = time.Time{}
}

// afterFault records that the fault has been caused. The outage ends when an operation that begins after this call
// succeeds.
func (p *pulse) afterFault() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faultAt = time.Now()
}

// outage waits until the outage is over, and returns the longest time since beforeFault without a success. The time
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
	return p.longestGap, nil
}
