package namenode_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/renewal"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// After a restore nothing is healthy until each DataNode has confirmed what it holds, whoever leads.
func TestRestoreWaitsForDataNodes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		n := lead(t, config)
		f := newFleet(n, "dn1", "dn2", "dn3")
		f.upload("/f")
		file := n.saveBackup().file
		n.stop()
		config.MetaDir = t.TempDir()
		if _, err := renewal.Restore(port.Context(t), renewal.RestoreConfig{ID: "nn1", MetaDir: config.MetaDir, File: file}); err != nil {
			t.Fatal(err)
		}
		check := func(when string, under int64, waiting ...dfs.NodeID) {
			t.Helper()
			healthy := under == 0 && len(waiting) == 0
			if report := n.fsck(); report.Healthy != healthy || report.UnderReplicated != under || !slices.Equal(report.Unreported, waiting) {
				t.Fatalf("%s: %+v", when, report)
			}
			virtual.Eventually(t, when+": the status agrees with fsck", func() bool {
				var status health.Status
				n.must(http.MethodGet, "/status", nil, &status)
				if status.State == health.Healthy && !healthy {
					t.Fatalf("%s: %+v", when, status)
				}
				return status.Chunks.Surveyed && status.Chunks.UnderReplicated == under && !slices.ContainsFunc(status.DataNodes, func(d health.DataNode) bool {
					return d.Unreported != slices.Contains(waiting, dfs.NodeID(d.ID))
				})
			})
			if _, metrics := n.raw(http.MethodGet, "/metrics", nil); strings.Contains(string(metrics), "dfs_namenode_chunks_under_replicated 0\n") != healthy {
				t.Errorf("%s: the metrics disagree", when)
			}
		}
		start := func() {
			n = lead(t, config)
			f.n = n
		}
		start()
		check("none has reported", 0, "dn1", "dn2", "dn3")
		f.mute = map[dfs.NodeID]bool{"dn3": true}
		f.beat()
		check("two have", 0, "dn3")
		n.stop()
		start()
		check("with the next leader", 0, "dn3")

		empty := &f.nodes["dn3"].heartbeat
		chunk := n.firstChunk("/f")
		empty.Instance, empty.ChunkCount, empty.Digest = dfs.RandomHex(), 0, 0
		f.report("dn3", func(*protocol.HeartbeatRequest) {})
		check("the third is back, empty", 0, "dn3")
		f.report("dn3", func(h *protocol.HeartbeatRequest) {
			h.Inventory = &protocol.InventoryPage{Through: ^uint64(0), Last: true}
		})
		check("it has sent its inventory", 1)
		f.report("dn3", func(h *protocol.HeartbeatRequest) { h.Inventory, h.Added = nil, []dfs.ChunkID{chunk} })
		check("it has a copy", 0)
	})
}
