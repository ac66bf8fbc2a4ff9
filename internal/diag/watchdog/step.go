package watchdog

import (
	"context"
	"sync/atomic"
	"time"
)

// Steps counts the progress of one kind of Work. Its methods may be called concurrently. Begin, End and Moved do
// nothing on nil.
type Steps struct {
	mark     atomic.Uint64
	underWay atomic.Int64
}

// Begin says that a piece of the work is under way until End.
func (s *Steps) Begin() {
	if s == nil {
		return
	}
	s.mark.Add(1)
	s.underWay.Add(1)
}

// End says that the piece of work that Begin announced is done.
func (s *Steps) End() {
	if s == nil {
		return
	}
	s.mark.Add(1)
	s.underWay.Add(-1)
}

// Moved says that what is under way has come further.
func (s *Steps) Moved() {
	if s != nil {
		s.mark.Add(1)
	}
}

// Look implements Work.Look. The mark is a counter that changes with each step.
func (s *Steps) Look() (mark uint64, underWay bool) { return s.mark.Load(), s.underWay.Load() > 0 }

// Repeat calls task until ctx ends, with a pause after each call. Each call counts as work under way, so a Watch
// notices a call that hangs.
func (s *Steps) Repeat(ctx context.Context, pause time.Duration, task func()) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		s.Begin()
		task()
		s.End()
		timer.Reset(pause)
	}
}
