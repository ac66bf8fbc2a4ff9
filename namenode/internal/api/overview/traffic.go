package overview

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
)

// traffic turns the counters of DataNodes and the calls of clients into samples. It
// belongs to one goroutine.
type traffic struct {
	last  time.Time           // of the last sample; zero before the first
	nodes map[string]counters // the totals of each DataNode at that time
}

// counters holds either the totals of a DataNode since its start, or a sum of increases of such totals.
type counters struct {
	incarnation                uint64
	read, written              int64
	s3                         inspect.LatencyCounts
	clientErrors, serverErrors int64
}

func countersOf(n *health.DataNode) counters {
	c := counters{incarnation: n.Incarnation, read: n.ReadBytes, written: n.WrittenBytes}
	if n.Server != nil && n.Server.S3 != nil {
		copy(c.s3[:], n.Server.S3.Latency)
		c.clientErrors, c.serverErrors = n.Server.S3.ClientErrors, n.Server.S3.ServerErrors
	}
	return c
}

// addGrowth adds what has been counted between two reports.
func (c *counters) addGrowth(before, after *counters) {
	c.read += max(0, after.read-before.read)
	c.written += max(0, after.written-before.written)
	c.clientErrors += max(0, after.clientErrors-before.clientErrors)
	c.serverErrors += max(0, after.serverErrors-before.serverErrors)
	for i := range c.s3 {
		c.s3[i] += max(0, after.s3[i]-before.s3[i])
	}
}

func (c *counters) rates(at time.Time, span time.Duration) health.Traffic {
	rate := func(count int64) float64 { return float64(count) / span.Seconds() }
	return health.Traffic{
		Time: at, ReadBytes: rate(c.read), WrittenBytes: rate(c.written),
		S3Requests: rate(c.s3.Total()), S3ClientErrors: rate(c.clientErrors), S3ServerErrors: rate(c.serverErrors),
		S3P50: c.s3.Quantile(0.5), S3P99: c.s3.Quantile(0.99),
	}
}

func (t *traffic) reset() { t.last, t.nodes = time.Time{}, nil }

// sample returns the traffic since the last sample: that of the cluster, and that of each server that had any. ok is
// false if it is too early for a sample. It is also false on the first call and after the clock went back: those calls
// only record the totals from which the next sample counts.
func (t *traffic) sample(s *health.Status, requests *inspect.LatencyHistogram) (sample health.Traffic, servers []health.ServerTraffic, ok bool) {
	span := s.Time.Sub(t.last)
	const minSpan = health.TrafficInterval - roundInterval/2 // sample in the round that is nearest to the interval
	if span >= 0 && span < minSpan {
		return sample, nil, false
	}
	var total counters
	nodes := make(map[string]counters, len(s.DataNodes))
	for i := range s.DataNodes {
		n := &s.DataNodes[i]
		if len(n.Disks) == 0 {
			continue // it has not reported to this leader
		}
		after := countersOf(n)
		nodes[n.ID] = after
		before, known := t.nodes[n.ID]
		if !known || before.incarnation != after.incarnation { // a restart resets the totals
			continue
		}
		var own counters
		own.addGrowth(&before, &after)
		total.addGrowth(&before, &after)
		if n.Server != nil && own != (counters{}) {
			servers = append(servers, health.ServerTraffic{Server: n.ID, Traffic: own.rates(s.Time, span)})
		}
	}
	calls := requests.Take()
	sample = total.rates(s.Time, span)
	sample.Calls = float64(calls.Total()) / span.Seconds()
	sample.P50, sample.P99 = calls.Quantile(0.5), calls.Quantile(0.99)
	ok = !t.last.IsZero() && span > 0
	t.last, t.nodes = s.Time, nodes
	return sample, servers, ok
}
