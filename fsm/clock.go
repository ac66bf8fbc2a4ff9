package fsm

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// legacyClockStep bounds, in milliseconds, how far one entry moves the clock below dfs.ClockLevel.
	legacyClockStep = 60 * 60 * 1000
	// maxClock is the end of the year 9999, the last that JSON can tell.
	maxClock = 253402300799999
)

// advanceClock moves the state's clock forward to the stamp of an entry. It never moves the clock back.
func (p *position) advanceClock(stamp int64) {
	if p.level < dfs.ClockLevel && p.clock != 0 {
		stamp = min(stamp, p.clock+legacyClockStep)
	}
	p.clock = max(p.clock, min(stamp, maxClock), 1)
}

// SetClock makes the stamp of its entry the time of the state, even if that is a step back. It
// changes no retention, so going back makes every lock last longer.
type SetClock struct{}

func (c *SetClock) code(*codec.Coder) {}

func (c *SetClock) apply(tx *transaction) (Result, error) {
	tx.clock = max(min(tx.stamp, maxClock), 1)
	tx.clockSet = tx.clock
	tx.store.Nodes.CapHeartbeats(tx.clock)
	tx.store.RestartGarbageAges(tx.now())
	return Result{}, nil
}

// ClockSetAt returns the time that SetClock last gave the state, or the Unix epoch. Whatever has
// a date in the future happened before that.
func (s *State) ClockSetAt() time.Time { return time.UnixMilli(s.clockSet) }
