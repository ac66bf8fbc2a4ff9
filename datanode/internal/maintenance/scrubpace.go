package maintenance

import (
	"sync"
	"time"
)

// scrubPace decides when the scrubber reads its next chunk.
type scrubPace interface {
	next(scrubStep) time.Time
}

// scrubStep is where a pass stands before a chunk.
type scrubStep struct {
	size     int64         // of the chunk
	left     int64         // scrubCost of the chunk and of all that follow
	deadline time.Time     // of the pass
	lastRead time.Duration // how long the previous chunk took
	first    bool          // no chunk was read since the pass began or resumed
}

// scrubCost returns the cost of reading a chunk, in bytes: its size, plus 256 KiB for the seek. That is a compromise,
// because a seek costs a spinning disk as much as reading a megabyte, and an SSD next to nothing.
func scrubCost(size int64) int64 { return size + 256<<10 }

func timeFor(bytes, rate int64) time.Duration {
	return time.Duration(float64(bytes) / float64(rate) * float64(time.Second))
}

// fixedPace is a rate that all disks of the node share. Time that was not used is not saved
// up for a burst.
type fixedPace struct {
	rate int64 // bytes per second

	mu   sync.Mutex
	free time.Time // when the rate allows another chunk; guarded by mu
}

func (p *fixedPace) next(step scrubStep) time.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	begin := time.Now()
	if p.free.After(begin) {
		begin = p.free
	}
	p.free = begin.Add(timeFor(step.size, p.rate))
	return begin
}

const (
	// idleScrubRate is the lowest rate at which an idle disk is scrubbed, in bytes per second. A pass that gets
	// ahead of its deadline this way slows down when clients come.
	idleScrubRate = 10 << 20

	// busyScrubPause is how many times as long as a read the scrubber pauses at least while
	// clients use the disk: they keep three quarters of its time.
	busyScrubPause = 3
)

// intervalPace spreads what is left of one disk's pass over the time until its deadline.
// Clients come first, even if the pass becomes overdue.
type intervalPace struct {
	requests func() uint64 // counts the requests of clients on the disk
	seen     uint64        // the count at the previous step
}

func (p *intervalPace) next(step scrubStep) time.Time {
	now, requests := time.Now(), p.requests()
	busy := requests != p.seen
	p.seen = requests
	if step.first {
		return now
	}
	cost := scrubCost(step.size)
	// The period is this chunk's share of the time that is left. It includes the time of a read, so the pause is
	// shorter by step.lastRead.
	timeLeft, costLeft := step.deadline.Sub(now), max(cost, step.left)
	period := time.Duration(float64(timeLeft) * float64(cost) / float64(costLeft))
	if busy {
		pause := max(period-step.lastRead, busyScrubPause*step.lastRead)
		return now.Add(pause)
	}
	idlePeriod := min(period, timeFor(step.size, idleScrubRate))
	return now.Add(idlePeriod - step.lastRead)
}
