package overview

import (
	"math"
	"math/bits"
	"slices"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// rateWindow is the time over which the rate of a queue is taken.
const rateWindow = time.Minute

// queues remembers how long the queues were lately, by name.
type queues map[string][]length

type length struct {
	at     time.Time
	chunks int64
}

// measure adds rates to queues. Only what left a queue counts, so the loss of another DataNode
// makes it longer but no slower.
func (q *queues) measure(now time.Time, all []health.Queue) []health.Queue {
	if *q == nil {
		*q = make(queues)
	}
	for i := range all {
		queue := &all[i]
		lengths := slices.DeleteFunc((*q)[queue.Name], func(l length) bool { return queue.Chunks == 0 || now.Sub(l.at) > rateWindow })
		if queue.Chunks > 0 {
			lengths = append(lengths, length{now, queue.Chunks})
		}
		(*q)[queue.Name] = lengths
		var done int64
		for j := 1; j < len(lengths); j++ {
			done += max(0, lengths[j-1].chunks-lengths[j].chunks)
		}
		if done > 0 {
			queue.PerSecond = float64(done) / now.Sub(lengths[0].at).Seconds()
			queue.SecondsLeft = int64(math.Ceil(float64(queue.Chunks) / queue.PerSecond))
		}
	}
	return all
}

// latencies counts calls by how long they took: bucket i has those under 2^i microseconds.
type latencies [32]atomic.Int64

func (l *latencies) add(took time.Duration) {
	l[min(bits.Len64(uint64(took.Microseconds())), len(l)-1)].Add(1)
}

// take returns how many calls there were since the last time, and their quantiles in seconds.
func (l *latencies) take() (calls int64, p50, p99 float64) {
	var counts [len(l)]int64
	for i := range l {
		counts[i] = l[i].Swap(0)
		calls += counts[i]
	}
	quantile := func(q float64) float64 {
		rank := q * float64(calls)
		for i, count := range counts {
			if count > 0 && rank <= float64(count) {
				return math.Ldexp(1+rank/float64(count), i-1) / 1e6 // as if they were spread evenly
			}
			rank -= float64(count)
		}
		return 0
	}
	return calls, quantile(0.5), quantile(0.99)
}

// traffic turns the counters of DataNodes and the calls of clients into samples. All but
// calls belongs to one goroutine.
type traffic struct {
	calls latencies
	last  time.Time
	nodes map[string]counters
}

type counters struct {
	incarnation   uint64
	read, written int64
}

func (t *traffic) reset() { t.last, t.nodes = time.Time{}, nil }

// sample returns the traffic since the last sample, when it is time for one.
func (t *traffic) sample(s *health.Status) (sample health.Traffic, ok bool) {
	span := s.Time.Sub(t.last)
	if span >= 0 && span < health.TrafficInterval-roundInterval/2 {
		return sample, false
	}
	calls, p50, p99 := t.calls.take()
	sample = health.Traffic{Time: s.Time, Calls: float64(calls) / span.Seconds(), P50: p50, P99: p99}
	nodes := make(map[string]counters, len(s.DataNodes))
	for _, n := range s.DataNodes {
		if len(n.Disks) == 0 {
			continue // it has not reported to this leader
		}
		nodes[n.ID] = counters{n.Incarnation, n.ReadBytes, n.WrittenBytes}
		if before, known := t.nodes[n.ID]; known && before.incarnation == n.Incarnation {
			sample.ReadBytes += float64(max(0, n.ReadBytes-before.read)) / span.Seconds()
			sample.WrittenBytes += float64(max(0, n.WrittenBytes-before.written)) / span.Seconds()
		}
	}
	ok = !t.last.IsZero() && span > 0
	t.last, t.nodes = s.Time, nodes
	return sample, ok
}
