package watchdog

import (
	"context"
	"sync/atomic"
	"time"
)

// Steps is how far some work has come. Its methods may be called concurrently,
// and on nil, which counts nothing.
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

// End follows Begin.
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

// Look is for Work.
func (s *Steps) Look() (mark uint64, underWay bool) { return s.mark.Load(), s.underWay.Load() > 0 }

// Repeat asks a question, which may take as long as it likes, again and again
// until ctx ends, with a pause after each answer.
func (s *Steps) Repeat(ctx context.Context, pause time.Duration, ask func()) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		s.Begin()
		ask()
		s.End()
		timer.Reset(pause)
	}
}
