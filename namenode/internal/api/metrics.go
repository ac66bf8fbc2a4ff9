package api

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Collectors returns the metrics of requests and of admission control.
func (s *Server) Collectors() []prometheus.Collector {
	return []prometheus.Collector{s.seconds, newEntranceCollector(s.entrance)}
}

func newRequestSeconds() *prometheus.HistogramVec {
	return prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "dfs_namenode_call_seconds",
		Help:    "Requests by route and HTTP status.",
		Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16),
	}, []string{"method", "route", "status"})
}

// observe records the duration of a finished request. Long polls are left out of ClientLatency, because they wait on
// purpose.
func (s *Server) observe(route *protocol.Route, status int, took time.Duration) {
	s.seconds.WithLabelValues(route.Method, route.Pattern, strconv.Itoa(status)).Observe(took.Seconds())
	if route.Class == protocol.ClientClass && !isLongPoll(route) {
		s.ClientLatency.Add(took)
	}
}

func isLongPoll(route *protocol.Route) bool {
	switch route.Pattern {
	case protocol.Events.Pattern, protocol.NextEvents.Pattern, protocol.NextRecords.Pattern,
		protocol.Invalidations.Pattern, protocol.LockFile.Pattern, protocol.RenewDelegation.Pattern:
		return true
	}
	return false
}

// entranceCollector exports the use of slots, memory and connections, and how many requests were rejected at each
// limit.
type entranceCollector struct {
	of                                                *entrance
	slots, refused, size, taken, connections, evicted *prometheus.Desc
}

func newEntranceCollector(of *entrance) *entranceCollector {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &entranceCollector{
		of:          of,
		slots:       describe("dfs_namenode_places_taken", "Requests in progress, by class.", "class"),
		refused:     describe("dfs_namenode_refused_total", "Requests refused at a limit, by limit: the concurrency slots of a class, memory, or connections.", "reason"),
		size:        describe("dfs_namenode_budget_bytes", "Memory budget for bodies, decoded requests and responses."),
		taken:       describe("dfs_namenode_budget_taken_bytes", "Bytes of the request memory budget in use."),
		connections: describe("dfs_namenode_connections", "Connections to the HTTP port."),
		evicted:     describe("dfs_namenode_connections_evicted_total", "Idle connections closed to admit new ones."),
	}
}

// Describe implements prometheus.Collector.
func (e *entranceCollector) Describe(descriptions chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{e.slots, e.refused, e.size, e.taken, e.connections, e.evicted} {
		descriptions <- d
	}
}

// Collect implements prometheus.Collector.
func (e *entranceCollector) Collect(values chan<- prometheus.Metric) {
	show := func(d *prometheus.Desc, kind prometheus.ValueType, value float64, labels ...string) {
		values <- prometheus.MustNewConstMetric(d, kind, value, labels...)
	}
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	for class := range protocol.Classes {
		show(e.slots, gauge, float64(e.of.slots[class].Taken()), className[class])
		show(e.refused, counter, float64(e.of.slots[class].Refused()), className[class])
	}
	show(e.refused, counter, float64(e.of.budget.Refused()), "memory")
	show(e.refused, counter, float64(e.of.connections.Refused()), "connections")
	show(e.size, gauge, float64(e.of.budget.Size()))
	show(e.taken, gauge, float64(e.of.budget.Taken()))
	show(e.connections, gauge, float64(e.of.connections.Open()))
	show(e.evicted, counter, float64(e.of.connections.Evicted()))
}
