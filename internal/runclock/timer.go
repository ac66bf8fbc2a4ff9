package runclock

import (
	"sync"
	"time"
)

// timerTicks is the number of ticks into which a Timer divides its duration. A stall counts as two ticks at most, so
// it uses up at most a tenth of the duration.
const timerTicks = 20

// Timer calls a function when the process has run for some time.
type Timer struct {
	clock    *Clock
	interval time.Duration
	deadline time.Time // on clock
	f        func()

	mu    sync.Mutex
	done  bool // it has called f, or was stopped
	timer *time.Timer
}

// AfterFunc is time.AfterFunc on a Clock of its own.
func AfterFunc(d time.Duration, f func()) *Timer {
	interval := max(d/timerTicks, 1)
	t := &Timer{clock: New(interval), interval: interval, f: f}
	t.deadline = t.clock.Tick().Add(d)
	t.mu.Lock() // tick may be called before AfterFunc returns
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(interval, t.tick)
	return t
}

func (t *Timer) tick() {
	if t.expire() {
		t.f()
	}
}

// expire tells whether the time is up now, and otherwise schedules the next tick.
func (t *Timer) expire() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.done {
		return false
	}
	left := t.deadline.Sub(t.clock.Tick())
	if left > 0 {
		t.timer.Reset(min(left, t.interval))
		return false
	}
	t.done = true
	return true
}

// Stop keeps the function from being called, unless it has begun.
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done = true
	t.timer.Stop()
}
