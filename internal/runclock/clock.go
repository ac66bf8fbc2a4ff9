package runclock

import (
	"sync"
	"time"
)

// Clock stands still while its ticks are overdue. Until the first tick, and if it is nil,
// it shows the ordinary time. It is safe for concurrent use.
//
// Compare its readings only with each other: they fall behind time.Now with each stall.
type Clock struct {
	maxGap time.Duration // the time between two ticks beyond this counts as a stall

	mu      sync.Mutex
	ticked  time.Time     // ordinary time of the last tick
	stalled time.Duration // the sum of all stalls up to that tick
}

// New returns a Clock whose owner calls Tick once in each interval.
func New(interval time.Duration) *Clock { return &Clock{maxGap: 2 * interval} }

// Now returns the ordinary time less all stalls, including one that no tick has ended yet.
// So it does not matter which goroutine is the first to wake after a pause.
func (c *Clock) Now() time.Time {
	if c == nil {
		return time.Now()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	return now.Add(-c.stalledUntil(now))
}

// Tick notes that the process is running, and returns Now.
func (c *Clock) Tick() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.stalled = c.stalledUntil(now)
	c.ticked = now
	return now.Add(-c.stalled)
}

func (c *Clock) stalledUntil(now time.Time) time.Duration {
	if c.ticked.IsZero() {
		return 0
	}
	return c.stalled + max(0, now.Sub(c.ticked)-c.maxGap)
}
