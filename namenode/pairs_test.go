package namenode_test

import (
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// setShards sets shards-per-server, or with "" unsets it.
func (n *nameNode) setShards(value string) protocol.ErrorBody {
	n.t.Helper()
	_, failure := n.call(http.MethodPost, "/cluster/config", protocol.ConfigRequest{Key: "shards-per-server", Value: value, Unset: value == ""}, nil)
	return failure
}

func (f *fleet) reportPairs(ids ...dfs.NodeID) {
	for _, id := range ids {
		f.nodes[id].heartbeat.PairReport = protocol.PairReport{Slots: 2, PairsChecked: true}
	}
	f.beat()
}

func TestDataNodesAreToldOfPairsOnceThereWereAny(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3")
		f.reportPairs("dn1", "dn2", "dn3")
		if reply, _ := f.nodes["dn1"].beat(f.n); reply.Pairs {
			t.Fatal("a DataNode is told of pairs in a cluster that never had any")
		}
		if failure := f.n.setShards("3"); failure.Code != dfs.Invalid {
			t.Fatalf("three shards: %+v", failure)
		}
		for _, value := range []string{"2", "2", "1", ""} {
			if failure := f.n.setShards(value); failure.Code != "" {
				t.Fatalf("the value %q: %+v", value, failure)
			}
			if reply, _ := f.nodes["dn1"].beat(f.n); !reply.Pairs {
				t.Fatalf("with the value %q, a DataNode is not told that pairs may be left", value)
			}
			if _, failure := f.n.call(http.MethodPost, "/heartbeat", `{"id":"dn9"}`, nil); failure.Code != dfs.Conflict {
				t.Fatalf("with the value %q, a short heartbeat gets %+v", value, failure)
			}
		}
	})
}

func TestStatusFollowsWhatDataNodesSayOfPairs(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3")
		f.reportPairs("dn1", "dn2", "dn3")
		f.raise()
		f.upload("/f")
		if failure := f.n.setShards("2"); failure.Code != "" {
			t.Fatal(failure)
		}
		for _, c := range []struct {
			report protocol.PairReport
			cause  health.Cause
			state  health.State
		}{
			{protocol.PairReport{Slots: 2}, health.NotSurveyed, health.Repairing},
			{protocol.PairReport{Slots: 2, PairsChecked: true, SharedPairs: 1, Shared: []dfs.ChunkID{7}}, health.Misplaced, health.AtRisk},
			{protocol.PairReport{Slots: 2, PairsChecked: true}, "", health.Healthy},
		} {
			f.nodes["dn2"].heartbeat.PairReport = c.report
			virtual.Eventually(t, "the status is "+string(c.state), func() bool {
				f.beat()
				var status health.Status
				f.n.must(http.MethodGet, "/status", nil, &status)
				return status.State == c.state && (c.cause == "" || status.Has(c.cause)) && status.DiskMargin != nil
			})
			var report protocol.FsckReply
			f.n.must(http.MethodGet, "/fsck", nil, &report)
			if report.Healthy != (c.state == health.Healthy) || report.SharedPairs != c.report.SharedPairs {
				t.Errorf("after %+v, fsck says %+v", c.report, report)
			}
		}
	})
}
