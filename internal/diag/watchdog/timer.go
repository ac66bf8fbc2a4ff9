package watchdog

import (
	"sync"
	"time"
)

// stages is in how many parts a Timer waits. A pause of the whole process counts
// as one of them at most.
const stages = 10

// Timer calls a function when a time has passed during which this process ran.
type Timer struct {
	stage time.Duration
	f     func()

	mu    sync.Mutex
	left  int // stages; 0 when it has called f or was stopped
	timer *time.Timer
}

// AfterFunc is time.AfterFunc, but a time for which the whole process was paused
// counts for next to nothing.
func AfterFunc(d time.Duration, f func()) *Timer {
	t := &Timer{stage: max(d/stages, 1), f: f, left: stages}
	t.mu.Lock() // step may be called before AfterFunc returns
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.stage, t.step)
	return t
}

func (t *Timer) step() {
	t.mu.Lock()
	if t.left == 0 {
		t.mu.Unlock()
		return
	}
	t.left--
	due := t.left == 0
	if !due {
		t.timer.Reset(t.stage)
	}
	t.mu.Unlock()
	if due {
		t.f()
	}
}

// Stop keeps the function from being called, unless it has begun.
func (t *Timer) Stop() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.left = 0
	t.timer.Stop()
}
