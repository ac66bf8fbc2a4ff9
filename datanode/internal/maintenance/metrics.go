package maintenance

import "github.com/prometheus/client_golang/prometheus"

// metrics count the leader's commands, the chunks that readers suspect, and the work of the scrubber.
type metrics struct {
	commands        *prometheus.CounterVec
	deleted         prometheus.Counter
	trimmed         prometheus.Counter
	suspicions      *prometheus.CounterVec
	copied          prometheus.Counter
	stripeRead      prometheus.Counter
	scrubbedBytes   prometheus.Counter
	scrubbedChunks  prometheus.Counter
	scrubDamaged    prometheus.Counter
	scrubUnreadable prometheus.Counter
	scrubPasses     prometheus.Counter
}

func newMetrics() *metrics {
	return &metrics{
		commands:        prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_datanode_orders_total", Help: "Commands from the leader, by kind and result: done, failed, refused (not understood, or from an old term), dropped (too many) or expired."}, []string{"kind", "result"}),
		deleted:         prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_deleted_chunks_total", Help: "Unused chunks deleted on the leader's command."}),
		trimmed:         prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_trimmed_chunks_total", Help: "Excess replicas removed after enough remaining replicas were confirmed."}),
		suspicions:      prometheus.NewCounterVec(prometheus.CounterOpts{Name: "dfs_datanode_suspicions_total", Help: "Chunks that readers found bad, by result: damaged, unfounded, unreadable or dropped (verified a moment ago, or too many)."}, []string{"result"}),
		copied:          prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_copied_bytes_total", Help: "Bytes of chunks copied from other DataNodes on the leader's command."}),
		stripeRead:      prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_stripe_read_bytes_total", Help: "Bytes read, here or from other DataNodes, to encode, audit, confirm and reconstruct stripes."}),
		scrubbedBytes:   prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_scrubbed_bytes_total", Help: "Bytes of chunks read again to find damage."}),
		scrubbedChunks:  prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_scrubbed_chunks_total", Help: "Chunks read again to find damage."}),
		scrubDamaged:    prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_scrub_damaged_total", Help: "Chunks that the scrubber found damaged and put into quarantine."}),
		scrubUnreadable: prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_scrub_unreadable_total", Help: "Chunks that the scrubber could not read from the disk."}),
		scrubPasses:     prometheus.NewCounter(prometheus.CounterOpts{Name: "dfs_datanode_scrub_passes_total", Help: "Completed passes of the scrubber over all chunks."}),
	}
}

func (m *metrics) collectors() []prometheus.Collector {
	return []prometheus.Collector{
		m.commands, m.deleted, m.trimmed, m.suspicions, m.copied, m.stripeRead,
		m.scrubbedBytes, m.scrubbedChunks, m.scrubDamaged, m.scrubUnreadable, m.scrubPasses,
	}
}
