package inspect

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// LatencyCounts has at index i the requests that took under 2^i microseconds, and no less than half of that.
type LatencyCounts [32]int64

// LatencyHistogram counts requests by how long they took, in buckets that can be added up across
// servers. It is safe for concurrent use.
type LatencyHistogram [len(LatencyCounts{})]atomic.Int64

// Add counts one request.
func (h *LatencyHistogram) Add(took time.Duration) {
	h[min(bits.Len64(uint64(took.Microseconds())), len(h)-1)].Add(1)
}

// Load returns the counts so far.
func (h *LatencyHistogram) Load() (counts LatencyCounts) {
	for i := range h {
		counts[i] = h[i].Load()
	}
	return counts
}

// Take is Load, and starts again from zero.
func (h *LatencyHistogram) Take() (counts LatencyCounts) {
	for i := range h {
		counts[i] = h[i].Swap(0)
	}
	return counts
}

// Total returns the number of requests.
func (c *LatencyCounts) Total() (total int64) {
	for _, count := range c {
		total += count
	}
	return total
}

// Quantile returns seconds, as if the requests of a bucket were spread evenly; 0 without requests.
func (c *LatencyCounts) Quantile(q float64) float64 {
	rank := q * float64(c.Total())
	for i, count := range c {
		if count > 0 && rank <= float64(count) {
			return math.Ldexp(1+rank/float64(count), i-1) / 1e6
		}
		rank -= float64(count)
	}
	return 0
}
