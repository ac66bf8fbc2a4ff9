package overview

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/dfs-go/dfs-go/health"
)

// gauge is a metric, and how its values follow from a T.
type gauge[T any] struct {
	desc   *prometheus.Desc
	values func(of T, show show)
}

// show emits one series of a gauge, with the values of its labels.
type show func(value float64, labels ...string)

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

func flag(is bool) float64 {
	if is {
		return 1
	}
	return 0
}

// collector exports the vitals of this NameNode. On the leader it also exports the status that was gathered last, and
// the usage of the buckets.
type collector struct {
	*Overview
	own     []gauge[*health.NameNode]
	cluster []gauge[*health.Status]
	buckets []gauge[bucketCensus]
}

// Collector returns the metrics of the overview. It asks no other daemon.
func (o *Overview) Collector() prometheus.Collector {
	return &collector{Overview: o, own: o.ownGauges(), cluster: slices.Concat(clusterGauges(), daemonGauges(), serverGauges()), buckets: bucketGauges()}
}

func (o *Overview) ownGauges() []gauge[*health.NameNode] {
	return []gauge[*health.NameNode]{
		{describe("dfs_namenode_has_leader", "1 while this NameNode knows a leader."),
			func(n *health.NameNode, show show) { show(flag(n.Follows != "")) }},
		{describe("dfs_namenode_meta_dir_free_bytes", "Free bytes on the disk of the meta-dir."),
			func(n *health.NameNode, show show) { show(float64(n.MetaFree)) }},
		{describe("dfs_namenode_raft_entries_since_snapshot", "Log entries that were applied since the last snapshot."),
			func(n *health.NameNode, show show) { show(float64(n.Unsaved)) }},
		{describe("dfs_namenode_snapshot_age_seconds", "Time since this NameNode wrote its newest snapshot; missing before the first."),
			func(n *health.NameNode, show show) {
				if !n.SnapshotAt.IsZero() {
					show(o.WallClock().Sub(n.SnapshotAt).Seconds())
				}
			}},
	}
}

func clusterGauges() []gauge[*health.Status] {
	one := func(desc *prometheus.Desc, value func(*health.Status) int64) gauge[*health.Status] {
		return gauge[*health.Status]{desc, func(s *health.Status, show show) { show(float64(value(s))) }}
	}
	return []gauge[*health.Status]{
		{describe("dfs_cluster_state", "1 for the state that dfs status shows, 0 for the others.", "state"), func(s *health.Status, show show) {
			for _, state := range []health.State{health.Healthy, health.Repairing, health.AtRisk} {
				show(flag(s.State == state), string(state))
			}
		}},
		{describe("dfs_cluster_finding", "1 for each finding of dfs status.", "cause", "state", "subject"), func(s *health.Status, show show) {
			for _, f := range s.Findings {
				show(1, string(f.Cause), string(f.State), f.Subject)
			}
		}},
		{describe("dfs_cluster_queue_chunks", "Chunks that are still to be copied, for repair, drain or balance.", "queue"), func(s *health.Status, show show) {
			for _, q := range s.Queues {
				show(float64(q.Chunks), q.Name)
			}
		}},
		{describe("dfs_offsite_lag_seconds", "Age of the snapshot in the last complete restore point; before the first, time since the first run began.", "dir", "target"), func(s *health.Status, show show) {
			for _, c := range s.Offsite {
				show(c.Lag, c.Dir, c.Target)
			}
		}},
		{describe("dfs_cluster_partition", "1 while so many DataNodes are down that only chunks with a single replica are copied."),
			func(s *health.Status, show show) { show(flag(s.Chunks.Partition)) }},
		{describe("dfs_cluster_margin", "How many more DataNodes may be lost, in the worst case, before a chunk is unreadable; missing without chunks."),
			func(s *health.Status, show show) {
				if s.Margin != nil {
					show(float64(*s.Margin))
				}
			}},
		one(describe("dfs_cluster_coded_bytes", "Bytes of chunks that erasure codes protect."), func(s *health.Status) int64 { return s.Totals.Coded }),
		one(describe("dfs_cluster_compression_saved_bytes", "Bytes of one replica that compression saves."), func(s *health.Status) int64 { return s.Totals.SavedByCompression }),
		one(describe("dfs_cluster_dedup_saved_bytes", "Bytes of one replica that deduplicated files share."), func(s *health.Status) int64 { return s.Totals.SavedByDedup }),
		one(describe("dfs_cluster_level", "Feature level of the cluster."), func(s *health.Status) int64 { return int64(s.Level) }),
		one(describe("dfs_cluster_stored_bytes", "Bytes of all files, the trash included, without replicas."), func(s *health.Status) int64 { return s.Totals.Bytes }),
		one(describe("dfs_cluster_capacity_bytes", "Size of the disks of all DataNodes that are not down."), func(s *health.Status) int64 { return s.Capacity.Raw }),
		one(describe("dfs_cluster_used_bytes", "Bytes of replicas on them."), func(s *health.Status) int64 { return s.Capacity.RawUsed }),
		one(describe("dfs_cluster_usable_free_bytes", "Bytes of files that still fit, at the replication in use."), func(s *health.Status) int64 { return s.Capacity.UsableFree }),
		one(describe("dfs_cluster_chunks_misplaced", "Chunks on fewer racks than there could be."), func(s *health.Status) int64 { return s.Chunks.Misplaced }),
		one(describe("dfs_cluster_chunks_corrupt", "Chunks with a damaged replica that is not replaced yet."), func(s *health.Status) int64 { return s.Chunks.Corrupt }),
	}
}

func daemonGauges() []gauge[*health.Status] {
	nameNodes := func(desc *prometheus.Desc, value func(*health.NameNode) float64) gauge[*health.Status] {
		return gauge[*health.Status]{desc, func(s *health.Status, show show) {
			for i := range s.NameNodes {
				show(value(&s.NameNodes[i]), s.NameNodes[i].ID)
			}
		}}
	}
	dataNodes := func(desc *prometheus.Desc, value func(*health.DataNode) int64) gauge[*health.Status] {
		return gauge[*health.Status]{desc, func(s *health.Status, show show) {
			for i := range s.DataNodes {
				show(float64(value(&s.DataNodes[i])), s.DataNodes[i].ID)
			}
		}}
	}
	return []gauge[*health.Status]{
		nameNodes(describe("dfs_cluster_namenode_reachable", "1 when the NameNode responds to the leader.", "id"), func(n *health.NameNode) float64 { return flag(n.Reachable) }),
		nameNodes(describe("dfs_cluster_namenode_lag_entries", "Log entries that the NameNode is behind the leader.", "id"), func(n *health.NameNode) float64 { return float64(n.Lag) }),
		dataNodes(describe("dfs_cluster_datanode_capacity_bytes", "Size of the disks of the DataNode.", "id"), func(n *health.DataNode) int64 { return n.Capacity }),
		dataNodes(describe("dfs_cluster_datanode_used_bytes", "Bytes of replicas on the DataNode.", "id"), func(n *health.DataNode) int64 { return n.Used }),
		dataNodes(describe("dfs_cluster_datanode_free_bytes", "Free bytes for chunks on the DataNode.", "id"), func(n *health.DataNode) int64 { return n.Free }),
		{describe("dfs_cluster_datanode_heartbeat_age_seconds", "Time since the last heartbeat of the DataNode.", "id"), func(s *health.Status, show show) {
			for _, n := range s.DataNodes {
				show(max(0, s.Time.Sub(n.LastHeartbeat).Seconds()), n.ID)
			}
		}},
	}
}

func serverGauges() []gauge[*health.Status] {
	return []gauge[*health.Status]{
		{describe("dfs_cluster_machine_may_stop", "1 when the server, or the host of separate daemons, may be stopped now.", "machine"), func(s *health.Status, show show) {
			for _, m := range s.Machines {
				show(flag(m.MayStop), m.Name)
			}
		}},
		{describe("dfs_cluster_server_serving", "1 when the server is up and all its gateways serve.", "server"), func(s *health.Status, show show) {
			for _, n := range s.DataNodes {
				if n.Server != nil {
					failing := slices.ContainsFunc(n.Server.Gateways, func(g health.Gateway) bool { return g.Problem != "" })
					show(flag(!failing && n.State != "down" && n.State != "suspect"), n.ID)
				}
			}
		}},
		{describe("dfs_cluster_certificate_left_seconds", "Time until the first of the server's certificates for users expires; negative afterwards.", "server"), func(s *health.Status, show show) {
			for _, n := range s.DataNodes {
				if n.Server != nil && len(n.Server.Certificates) > 0 {
					first := slices.MinFunc(n.Server.Certificates, func(a, b health.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
					show(first.NotAfter.Sub(s.Time).Seconds(), n.ID)
				}
			}
		}},
	}
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(out chan<- *prometheus.Desc) {
	for _, g := range c.own {
		out <- g.desc
	}
	for _, g := range c.cluster {
		out <- g.desc
	}
	for _, g := range c.buckets {
		out <- g.desc
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	collect(out, c.own, new(c.Vitals()))
	if status := c.LatestStatus(); status != nil && status.Leader != "" && c.Leading() != nil {
		collect(out, c.cluster, status)
		collect(out, c.buckets, countBuckets(c.State.Freeze()))
	}
}

func collect[T any](out chan<- prometheus.Metric, gauges []gauge[T], of T) {
	for _, g := range gauges {
		g.values(of, func(value float64, labels ...string) {
			out <- prometheus.MustNewConstMetric(g.desc, prometheus.GaugeValue, value, labels...)
		})
	}
}
