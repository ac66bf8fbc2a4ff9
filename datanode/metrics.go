package datanode

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
)

// metrics has a registry of its own, so that several nodes live in one process.
type metrics struct {
	registry        *prometheus.Registry
	handler         http.Handler
	requests        *prometheus.CounterVec
	seconds         *prometheus.HistogramVec
	received        prometheus.Counter
	sent            prometheus.Counter
	forwardFailures prometheus.Counter
	heartbeats      *prometheus.CounterVec
	degradedReads   prometheus.Counter
	confirmations   *prometheus.CounterVec
}

func newMetrics(store *chunkstore.Store) *metrics {
	m := &metrics{
		requests:        prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_datanode_requests_total", Help: "Requests served, by route and HTTP status."}, []string{"route", "status"}),
		seconds:         prometheus.NewHistogramVec(prometheus.HistogramOpts{Name: "dfs_datanode_request_seconds", Help: "Time to serve a request.", Buckets: prometheus.ExponentialBuckets(0.001, 4, 8)}, []string{"route"}),
		received:        prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_received_bytes_total", Help: "Bytes of chunks received."}),
		sent:            prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_sent_bytes_total", Help: "Bytes of chunks sent to readers."}),
		forwardFailures: prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_forward_failures_total", Help: "Nodes of pipelines that did not get a chunk."}),
		heartbeats:      prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_datanode_heartbeats_total", Help: "Heartbeats sent, by result."}, []string{"result"}),
		degradedReads:   prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_degraded_reads_total", Help: "Reads of chunks that this DataNode reconstructed from their stripes."}),
		confirmations:   prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_datanode_confirmations_total", Help: "Replicas that other nodes checked before removing their own, by result: confirmed or refused."}, []string{"result"}),
	}
	registry := prometheus.NewRegistry()
	registry.MustRegister(inspect.BuildInfo(), collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		m.requests, m.seconds, m.received, m.sent, m.forwardFailures, m.heartbeats, m.confirmations, m.degradedReads)
	gauge := func(name, help string, value func() float64) {
		registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help}, value))
	}
	gauge("dfs_datanode_chunks", "Chunks held.", func() float64 { return float64(store.Totals().Count) })
	gauge("dfs_datanode_chunk_bytes", "Bytes of chunks held.", func() float64 { return float64(store.Totals().Used) })
	gauge("dfs_datanode_free_bytes", "Free bytes for chunks; -1 when the disk does not respond.", func() float64 {
		space, err := store.Space()
		if err != nil {
			return -1
		}
		return float64(space.Free)
	})
	gauge("dfs_datanode_writable", "1 when the DataNode accepts new chunks.", func() float64 {
		return boolToFloat(store.Writable() == nil)
	})
	gauge("dfs_datanode_volumes_silent", "Data directories whose disk does not respond.", func() float64 {
		unresponsive := 0
		for _, v := range store.Volumes() {
			if v.Obstacle == disk.Unresponsive {
				unresponsive++
			}
		}
		return float64(unresponsive)
	})
	registry.MustRegister(newVolumeCollector(store), prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "dfs_datanode_quarantined_total", Help: "Replicas that were found damaged, by any check, and put into quarantine.",
	}, func() float64 { return float64(store.Quarantined()) }))
	m.registry = registry
	m.handler = promhttp.HandlerFor(registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
	return m
}

func (m *metrics) responded(route string, status int, took time.Duration) {
	m.requests.WithLabelValues(route, strconv.Itoa(status)).Inc()
	m.seconds.WithLabelValues(route).Observe(took.Seconds())
}

func (m *metrics) serve(w http.ResponseWriter, r *http.Request) error {
	m.handler.ServeHTTP(w, r)
	return nil
}

// syncTimes measures the fsyncs of each data directory.
type syncTimes struct{ *prometheus.HistogramVec }

func newSyncTimes() syncTimes {
	return syncTimes{prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name: "dfs_datanode_fsync_seconds", Help: "Time of an fsync in a data directory.", Buckets: prometheus.ExponentialBuckets(0.00025, 4, 9),
	}, []string{"dir"})}
}

// observer returns the function that records the duration of an fsync in dir.
func (s syncTimes) observer(dir string) func(time.Duration) {
	seconds := s.WithLabelValues(strings.ToValidUTF8(dir, "?"))
	return func(took time.Duration) { seconds.Observe(took.Seconds()) }
}

// volumeCollector exports the gauges of each data directory.
type volumeCollector struct {
	store *chunkstore.Store

	capacity, free, freeFiles, used, chunks         *prometheus.Desc
	writable, gone                                  *prometheus.Desc
	trashBytes, trashFiles, segmentBytes, deadBytes *prometheus.Desc
}

func newVolumeCollector(store *chunkstore.Store) *volumeCollector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, []string{"dir"}, nil)
	}
	return &volumeCollector{
		store:      store,
		capacity:   desc("dfs_datanode_volume_capacity_bytes", "Size of the file system of a data directory."),
		free:       desc("dfs_datanode_volume_free_bytes", "Free bytes for chunks in a data directory; what is in its trash counts as free."),
		freeFiles:  desc("dfs_datanode_volume_free_inodes", "Files that can still be made in a data directory beyond the reserve, those in its trash included; missing where their number is not limited."),
		used:       desc("dfs_datanode_volume_chunk_bytes", "Bytes of chunks held in a data directory."),
		chunks:     desc("dfs_datanode_volume_chunks", "Chunks held in a data directory."),
		writable:   desc("dfs_datanode_volume_writable", "0 when the disk of a data directory has failed or does not respond."),
		gone:       desc("dfs_datanode_volume_gone", "1 when a data directory is out of service: its chunks do not count."),
		trashBytes: desc("dfs_datanode_trash_bytes", "Bytes of chunks in the trash of a data directory."),
		trashFiles: desc("dfs_datanode_trash_files", "Chunks in the trash of a data directory."),

		segmentBytes: desc("dfs_datanode_segment_bytes", "Bytes of small chunks in the segments of a data directory, removed ones too."),
		deadBytes:    desc("dfs_datanode_segment_dead_bytes", "Bytes in segments that compaction will free."),
	}
}

// Describe implements prometheus.Collector.
func (c *volumeCollector) Describe(out chan<- *prometheus.Desc) {
	for _, desc := range []*prometheus.Desc{c.capacity, c.free, c.used, c.chunks, c.writable, c.gone, c.trashBytes, c.trashFiles, c.freeFiles, c.segmentBytes, c.deadBytes} {
		out <- desc
	}
}

// Collect implements prometheus.Collector.
func (c *volumeCollector) Collect(out chan<- prometheus.Metric) {
	for _, v := range c.store.Volumes() {
		gauge := func(desc *prometheus.Desc, value float64) {
			out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, v.Dir)
		}
		gauge(c.capacity, float64(v.Capacity))
		gauge(c.free, float64(v.Free))
		if v.CountsFiles {
			gauge(c.freeFiles, float64(v.FreeFiles))
		}
		gauge(c.used, float64(v.Used))
		gauge(c.chunks, float64(v.Chunks))
		gauge(c.writable, boolToFloat(v.Failure == nil))
		gauge(c.gone, boolToFloat(v.Gone))
		gauge(c.trashBytes, float64(v.TrashBytes))
		gauge(c.trashFiles, float64(v.TrashFiles))
		gauge(c.segmentBytes, float64(v.SegmentBytes))
		gauge(c.deadBytes, float64(v.DeadBytes))
	}
}

func boolToFloat(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
