package namenode

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// metrics is what GET /metrics shows.
type metrics struct {
	registry       *prometheus.Registry
	commits        prometheus.Histogram
	syncs          prometheus.Histogram
	backupFailures prometheus.Counter
}

func newMetrics(n *NameNode) *metrics {
	m := &metrics{
		registry: prometheus.NewRegistry(),
		commits: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "dfs_namenode_raft_commit_seconds",
			Help:    "From proposing a log entry until a majority has it and this NameNode has applied it.",
			Buckets: prometheus.ExponentialBuckets(0.0005, 2, 16),
		}),
		syncs: prometheus.NewHistogram(prometheus.HistogramOpts{
			Name:    "dfs_namenode_fsync_seconds",
			Help:    "Time of an fsync of the Raft log.",
			Buckets: prometheus.ExponentialBuckets(0.00025, 4, 9),
		}),
	}
	compacted := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "dfs_namenode_compacted_bytes_total",
		Help: "Bytes of fragmented files that this NameNode has had rewritten, without replicas.",
	}, func() float64 { return float64(n.current.CompactedBytes.Load()) })
	deletes := prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "dfs_namenode_deletes_ordered_total",
		Help: "Garbage and orphan replicas that this NameNode has told DataNodes to delete.",
	}, func() float64 { return float64(n.current.DeletedReplicas.Load()) })
	m.backupFailures = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "dfs_namenode_backup_failures_total",
		Help: "Backups to the directory of backups that failed.",
	})
	m.registry.MustRegister(m.commits, inspect.BuildInfo(), deletes, compacted, m.backupFailures, collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), newStateCollector(n))
	m.registry.MustRegister(n.apiServer.Collectors()...)
	m.registry.MustRegister(n.guard.Collectors()...)
	m.registry.MustRegister(m.syncs,
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "dfs_namenode_raft_log_bytes_total",
			Help: "Bytes of entries appended to the Raft log.",
		}, func() float64 { return float64(n.group.Disk().LogBytes) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "dfs_namenode_raft_snapshot_bytes_total",
			Help: "Bytes of Raft snapshots taken or installed.",
		}, func() float64 { return float64(n.group.Disk().SnapshotBytes) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dfs_namenode_raft_snapshot_size_bytes",
			Help: "Size of the newest Raft snapshot; 0 before the first.",
		}, func() float64 { return float64(n.group.Disk().SnapshotSize) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "dfs_namenode_raft_snapshot_load_seconds",
			Help: "Time of the last load of a Raft snapshot, at the start or from the leader; 0 if there was none.",
		}, func() float64 { return n.group.Disk().LoadTime.Seconds() }),
	)
	n.progress.register(m.registry)
	return m
}

func (m *metrics) handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
}

// stateCollector reads the state when it is asked, so that nothing has to be
// kept up to date.
type stateCollector struct {
	n *NameNode

	leads, term, applied, inodes, chunks, uploads, dataNodes *prometheus.Desc
	stateBytes, stateLimit                                   *prometheus.Desc
	garbage, orphans, kept, backupAge                        *prometheus.Desc
	under, missing, draining, over, copies, trims            *prometheus.Desc // of the leader only
	unreachable, skew, scan                                  *prometheus.Desc // likewise
}

func newStateCollector(n *NameNode) *stateCollector {
	describe := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	return &stateCollector{
		n:           n,
		leads:       describe("dfs_namenode_leads", "1 while this NameNode is the leader."),
		term:        describe("dfs_namenode_raft_term", "Raft term."),
		applied:     describe("dfs_namenode_applied_index", "Index of the last log entry applied."),
		inodes:      describe("dfs_namenode_inodes", "Files and directories."),
		chunks:      describe("dfs_namenode_chunks", "Chunks that the namespace knows."),
		uploads:     describe("dfs_namenode_uploads", "Uploads that are open."),
		stateBytes:  describe("dfs_namenode_state_bytes", "Memory that the namespace takes, as it is estimated."),
		stateLimit:  describe("dfs_namenode_state_limit_bytes", "Memory limit of the namespace; above it, changes that grow it are refused."),
		dataNodes:   describe("dfs_namenode_datanodes", "DataNodes by state; down nodes that are drained or fully re-replicated count as drained or healed.", "state"),
		under:       describe("dfs_namenode_chunks_under_replicated", "Chunks with too few live replicas, at the last replication scan."),
		missing:     describe("dfs_namenode_chunks_missing", "Chunks without a live replica, at the last replication scan."),
		draining:    describe("dfs_namenode_chunks_draining", "Chunks with too few replicas on DataNodes in service, but enough in all, at the last replication scan."),
		over:        describe("dfs_namenode_chunks_over_replicated", "Chunks with more live replicas than wanted, at the last replication scan."),
		trims:       describe("dfs_namenode_trims_under_way", "Excess replicas whose removal is pending."),
		copies:      describe("dfs_namenode_copies_under_way", "Copies that the leader has scheduled and that are not reported yet."),
		unreachable: describe("dfs_namenode_datanodes_unreachable", "DataNodes that send heartbeats but are unreachable at their URL."),
		skew:        describe("dfs_namenode_clock_skew_seconds", "How far the clock of another daemon is ahead of the leader's, beyond the measurement error.", "id"),
		scan:        describe("dfs_namenode_scan_seconds", "Time of the leader's last scan of all chunks, by kind: replication or stripes.", "kind"),
		garbage:     describe("dfs_namenode_chunks_garbage", "Chunks that no file and no upload uses and that DataNodes still hold."),
		orphans:     describe("dfs_namenode_replicas_orphaned", "Replicas on DataNodes of chunks that the namespace does not know."),
		kept:        describe("dfs_namenode_chunks_kept_aside", "Unreferenced chunks retained after a restore or recovery."),
		backupAge:   describe("dfs_namenode_backup_age_seconds", "Age of the state in this NameNode's newest good backup."),
	}
}

// Describe implements prometheus.Collector.
func (s *stateCollector) Describe(descriptions chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		s.leads, s.term, s.applied, s.inodes, s.chunks, s.uploads, s.stateBytes, s.stateLimit, s.dataNodes,
		s.garbage, s.orphans, s.kept, s.backupAge,
		s.under, s.missing, s.draining, s.over, s.copies, s.trims, s.unreachable, s.skew, s.scan,
	} {
		descriptions <- d
	}
}

// alarmState returns the state under which a DataNode is counted. A node that is down and need not come back counts
// as drained, or as healed (its chunks were re-replicated), so that it does not keep an alarm on.
func alarmState(node *fsm.Node) string {
	switch {
	case !leader.MissedByNobody(node): // the node is not down, or is still needed
		return leader.StateOf(node)
	case node.Service == fsm.Drained:
		return protocol.StateDrained
	}
	return protocol.StateHealed
}

// Collect implements prometheus.Collector.
func (s *stateCollector) Collect(values chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		values <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	leads := 0.0
	if l := s.n.current.Leading(); l != nil {
		leads = 1
		copies, trims := l.Repair.UnderWay()
		gauge(s.copies, float64(copies))
		gauge(s.trims, float64(trims))
		skews, unreachable := l.Contacts.Skews()
		l.NameNodes.AddSkews(skews)
		gauge(s.unreachable, float64(unreachable))
		for id, skew := range skews {
			gauge(s.skew, skew.Seconds(), string(id))
		}
		for kind, took := range map[string]time.Duration{"replication": l.Repair.ScanTime(), "stripes": l.Stripes.ScanTime()} {
			if took > 0 { // 0 before the first scan
				gauge(s.scan, took.Seconds(), kind)
			}
		}
		// After a restore, zeros would say that all is well before the DataNodes have reported.
		if scan := l.Repair.Surveyed(); scan != nil {
			allReported := len(scan.Unreported) == 0
			if allReported || scan.Under > 0 {
				gauge(s.under, float64(scan.Under))
				gauge(s.missing, float64(scan.Missing))
				gauge(s.draining, float64(scan.Draining))
				gauge(s.over, float64(scan.Over))
			}
		}
	}
	var inodes, chunks, uploads, garbage, orphans int
	var kept, weight int64
	nodes := leader.KnownNodes(s.n.member.State, s.n.current.Leading())
	s.n.machine.Read(func(state *fsm.State) {
		inodes, chunks, uploads = state.Counts()
		garbage, orphans = state.Reclaimable()
		kept, _ = state.KeptAside()
		weight = state.Weight()
	})
	states := map[string]int{
		protocol.StateUp: 0, protocol.StateSuspect: 0, protocol.StateDown: 0,
		protocol.StateDraining: 0, protocol.StateDrained: 0, protocol.StateHealed: 0,
	}
	for i := range nodes {
		states[alarmState(&nodes[i])]++
	}
	gauge(s.leads, leads)
	gauge(s.term, float64(s.n.group.Term()))
	gauge(s.applied, float64(s.n.member.AppliedIndex()))
	gauge(s.inodes, float64(inodes))
	gauge(s.chunks, float64(chunks))
	gauge(s.uploads, float64(uploads))
	gauge(s.stateBytes, float64(weight))
	gauge(s.stateLimit, float64(s.n.config.StateBytes))
	gauge(s.garbage, float64(garbage))
	gauge(s.orphans, float64(orphans))
	gauge(s.kept, float64(kept))
	if s.n.backupInterval() > 0 {
		if created, ok := s.n.backupScheduler.Newest(); ok {
			gauge(s.backupAge, s.n.config.Now().Sub(created).Seconds())
		}
	}
	for state, count := range states {
		gauge(s.dataNodes, float64(count), state)
	}
}
