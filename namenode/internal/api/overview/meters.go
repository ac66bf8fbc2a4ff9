package overview

import (
	"math"
	"slices"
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

// measure fills in the rate and the remaining time of each queue. Only decreases of a queue's length count, so the
// loss of another DataNode makes the queue longer without lowering its rate.
func (q *queues) measure(now time.Time, all []health.Queue) []health.Queue {
	if *q == nil {
		*q = make(queues)
	}
	for i := range all {
		queue := &all[i]
		// Once a queue is empty, its next work is measured afresh.
		obsolete := func(l length) bool { return queue.Chunks == 0 || now.Sub(l.at) > rateWindow }
		lengths := slices.DeleteFunc((*q)[queue.Name], obsolete)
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
