package watchdog

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/runclock"
)

// lookInterval is how often a Watch looks.
const lookInterval = 500 * time.Millisecond

// Work is something that a daemon does.
type Work struct {
	Name  string        // as in "... has made no progress for 15s"
	Limit time.Duration // how long it may be under way without progress
	// Look returns mark, a number that changes with each step of progress, and whether any work is under way. It
	// must not block.
	Look func() (mark uint64, underWay bool)
}

// Watch looks after the work of one daemon.
type Watch struct {
	works      []*watched
	standstill atomic.Pointer[error] // the result of the last look; see Standstill
}

type watched struct {
	Work
	mark uint64        // the progress counter at the last look
	idle time.Duration // how long it has been under way without progress
}

// NewWatch returns a Watch of the given kinds of work.
func NewWatch(works ...Work) *Watch {
	w := &Watch{}
	for _, work := range works {
		w.works = append(w.works, &watched{Work: work})
	}
	return w
}

// Standstill returns a dfs.Internal error that names the stuck work, or nil if none is stuck.
func (w *Watch) Standstill() error {
	if err := w.standstill.Load(); err != nil {
		return *err
	}
	return nil
}

// Run polls the work until ctx ends. It calls changed with an error when some work gets stuck, and with nil when
// none is stuck any more.
func (w *Watch) Run(ctx context.Context, changed func(error)) {
	ticker := time.NewTicker(lookInterval)
	defer ticker.Stop()
	clock := runclock.New(lookInterval) // stands still while the process is paused
	last := clock.Tick()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := clock.Tick()
		err := w.look(now.Sub(last))
		last = now
		before := w.Standstill()
		w.standstill.Store(&err)
		isStuck, wasStuck := err != nil, before != nil
		if isStuck != wasStuck {
			changed(err)
		}
	}
}

// look polls each Work once, and returns an error for the first that is stuck. The argument is how long this process
// has run since the last poll.
func (w *Watch) look(ran time.Duration) (stuck error) {
	for _, work := range w.works {
		mark, underWay := work.Look()
		if !underWay || mark != work.mark {
			work.mark, work.idle = mark, 0
			continue
		}
		work.idle += ran
		if work.idle >= work.Limit && stuck == nil {
			stuck = dfs.Errorf(dfs.Internal, "%s has made no progress for %s", work.Name, work.idle.Round(time.Second))
		}
	}
	return stuck
}
