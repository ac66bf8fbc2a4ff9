package inspect

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// LatencyCounts has at index i the number of requests that took from 2^(i-1) to under 2^i microseconds.
type LatencyCounts [32]int64

// LatencyHistogram counts requests by how long they took, in buckets that can be added up across
// servers. It is safe for concurrent use.
type LatencyHistogram [len(LatencyCounts{})]atomic.Int64

// Add counts one request.
func (h *LatencyHistogram) Add(took time.Duration) {
	bucket := bits.Len64(uint64(took.Microseconds()))
	h[min(bucket, len(h)-1)].Add(1)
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

// Quantile estimates the q-quantile of the latency in seconds, or returns 0 if there are no requests. It interpolates
// linearly within a bucket.
func (c *LatencyCounts) Quantile(q float64) float64 {
	rank := q * float64(c.Total())
	for i, count := range c {
		if count > 0 && rank <= float64(count) {
			fraction := rank / float64(count) // of the way from 2^(i-1) to 2^i
			microseconds := math.Ldexp(1+fraction, i-1)
			return microseconds / 1e6
		}
		rank -= float64(count)
	}
	return 0
}
