package gc

import (
	"slices"
	"time"
)

// graceSamples is how many samples are kept for one grace period. So garbage may wait up to 1/graceSamples of the
// period too long, but never too briefly.
const graceSamples = 128

// Grace finds the log entries that were applied at least some time ago. Log
// entries do carry the time, but that of whatever leader wrote them. So the
// caller notes now and then how far the log has got, by its own monotonic clock.
// Not safe for concurrent use.
type Grace struct {
	period  time.Duration
	samples []sample // oldest first
}

type sample struct {
	at    time.Time
	index uint64
}

// NewGrace returns a Grace with the given period, which may be 0. No entry is old enough before the first Record.
func NewGrace(period time.Duration) *Grace { return &Grace{period: period} }

// Record notes that the log was applied at least up to index at the time now. The caller must read index before it
// reads the clock.
func (g *Grace) Record(now time.Time, index uint64) {
	if n := len(g.samples); n > 0 && now.Sub(g.samples[n-1].at) < g.period/graceSamples {
		return // too soon after the last sample
	}
	g.samples = append(g.samples, sample{now, index})
	if old := g.countOld(now); old > 1 {
		g.samples = slices.Delete(g.samples, 0, old-1) // Cutoff needs only the newest of the old samples
	}
}

// Cutoff returns the newest log index that is known to have been applied a whole period ago, or 0 if there is none.
func (g *Grace) Cutoff(now time.Time) uint64 {
	if old := g.countOld(now); old > 0 {
		return g.samples[old-1].index
	}
	return 0
}

// countOld returns how many of the samples are at least a period old.
func (g *Grace) countOld(now time.Time) int {
	if young := slices.IndexFunc(g.samples, func(s sample) bool { return now.Sub(s.at) < g.period }); young >= 0 {
		return young
	}
	return len(g.samples)
}
