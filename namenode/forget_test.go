package namenode_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (f *fleet) raise() {
	f.n.t.Helper()
	if err := f.n.RaiseLevel(f.n.t.Context()); err != nil {
		f.n.t.Fatal(err)
	}
}

// fallSilent has a node say nothing more, and waits until it is taken for down.
func (f *fleet) fallSilent(id dfs.NodeID) {
	f.n.t.Helper()
	f.mute[id] = true
	virtual.Eventually(f.n.t, string(id)+" is down", func() bool { f.beat(); return f.n.node(id).State == protocol.StateDown })
}

// forget asks for a node to be forgotten; lose is -1 for nothing said.
func (n *nameNode) forget(id dfs.NodeID, lose int64, headers ...string) protocol.ErrorBody {
	n.t.Helper()
	request := protocol.ForgetRequest{ID: id}
	if lose >= 0 {
		request.Lose = &lose
	}
	_, failure := n.call(http.MethodPost, "/nodes/forget", request, nil, headers...)
	return failure
}

func (n *nameNode) knows(id dfs.NodeID) bool {
	n.t.Helper()
	return slices.ContainsFunc(n.nodes(), func(info protocol.NodeInfo) bool { return info.ID == id })
}

// metric returns the value of one with its labels, as it is printed.
func (n *nameNode) metric(name string) string {
	n.t.Helper()
	_, text := n.raw(http.MethodGet, "/metrics", nil)
	for line := range strings.Lines(string(text)) {
		if value, found := strings.CutPrefix(line, name+" "); found {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

func datanodes(state string) string { return fmt.Sprintf("dfs_namenode_datanodes{state=%q}", state) }

// TestForgetAndReturn: a DataNode is lost, what it held is made again, it is
// forgotten, and comes back all the same.
func TestForgetAndReturn(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3", "dn4")
		chunk, on := f.upload("/f")
		lost := on[0]
		number := f.n.NumberOf(lost)
		for body, code := range map[string]dfs.Code{
			`{"id":"dn9"}`: dfs.NotFound, `{"id":"a/b"}`: dfs.Invalid, `{}`: dfs.Invalid, `{"id":"dn1","x":1}`: dfs.Invalid, `{`: dfs.Invalid,
			`{"id":"dn1","lose":-1}`: dfs.Invalid,
		} {
			if _, failure := f.n.call(http.MethodPost, "/nodes/forget", body, nil); failure.Code != code {
				t.Errorf("%s: %+v, want %s", body, failure, code)
			}
		}
		if failure := f.n.forget(lost, -1); failure.Code != dfs.Conflict || !strings.Contains(failure.Message, string(lost)+" is up: stop it first") {
			t.Errorf("%+v", failure)
		}
		f.mute[lost] = true
		virtual.Eventually(t, "it is suspect", func() bool { f.beat(); return f.n.node(lost).State == protocol.StateSuspect })
		if failure := f.n.forget(lost, -1); failure.Code != dfs.Conflict || !strings.Contains(failure.Message, "is suspect: stop it first") {
			t.Errorf("%+v", failure)
		}
		virtual.Eventually(t, "the chunk is repaired and the node is healed", func() bool {
			f.obey()
			return f.n.node(lost).Healed && f.n.fsck().Healthy
		})
		if down, healed := f.n.metric(datanodes("down")), f.n.metric(datanodes("healed")); down != "0" || healed != "1" {
			t.Errorf("down: %s, healed: %s", down, healed)
		}
		if failure := f.n.forget(lost, 1); failure.Code != dfs.Conflict || !strings.Contains(failure.Message, ": 0, not 1") {
			t.Errorf("%+v", failure)
		}
		for range 2 { // the second is a retry
			if failure := f.n.forget(lost, -1, protocol.HeaderRequestID, "once"); failure.Code != "" {
				t.Fatalf("%+v", failure)
			}
		}
		if failure := f.n.forget(lost, -1); failure.Code != dfs.NotFound {
			t.Errorf("%+v", failure)
		}
		virtual.Eventually(t, "it is swept", func() bool { return f.n.Forgotten() == 0 })
		if f.n.knows(lost) || f.n.metric(datanodes("healed")) != "0" {
			t.Error("it is still listed")
		}

		// Its disk lives, and is started again.
		d := f.nodes[lost]
		d.heartbeat.Incarnation++
		d.heartbeat.Seq = 0
		f.mute[lost] = false
		reply, failure := d.beat(f.n)
		if failure.Code != "" || !reply.WantInventory {
			t.Fatalf("%+v, %+v", failure, reply)
		}
		d.beat(f.n, func(h *protocol.HeartbeatRequest) {
			h.Inventory = &protocol.InventoryPage{Through: ^uint64(0), Last: true, Chunks: []dfs.ChunkID{chunk}}
		})
		if again := f.n.NumberOf(lost); again == number || again == 0 {
			t.Errorf("it had number %d and has %d", number, again)
		}
		if report := f.n.fsck(); report.OverReplicated != 1 {
			t.Errorf("%+v", report)
		}
		trims := 0
		virtual.Eventually(t, "there is no replica too many", func() bool {
			_, more := f.obey()
			trims += more
			return f.n.fsck().OverReplicated == 0
		})
		if report := f.n.fsck(); trims != 1 || !report.Healthy || report.Orphaned != 0 {
			t.Errorf("%d trims, %+v", trims, report)
		}
	})
}

// TestForgetWhatIsNeeded: what has no other replica is given up only by those who
// know how much it is.
func TestForgetWhatIsNeeded(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3")
		for i := range 2 {
			path := fmt.Sprintf("/f%d", i)
			chunk, on := f.upload(path)
			f.n.must(http.MethodPost, "/replication", protocol.ReplicationRequest{Path: path, Replication: 1}, nil)
			for _, id := range on {
				if id != "dn1" {
					f.report(id, func(h *protocol.HeartbeatRequest) { h.Removed = []dfs.ChunkID{chunk} })
				}
			}
		}
		f.fallSilent("dn1")
		failure := f.n.forget("dn1", -1)
		if failure.Code != dfs.Conflict || !strings.Contains(failure.Message, "no live replica but on dn1: 2; 'dfs fsck' lists them") || !strings.Contains(failure.Message, "--yes-i-lose 2") {
			t.Fatalf("%+v", failure)
		}
		for _, lose := range []int64{0, 1, 3} {
			if failure := f.n.forget("dn1", lose); failure.Code != dfs.Conflict || !strings.Contains(failure.Message, fmt.Sprintf(": 2, not %d", lose)) {
				t.Errorf("%+v", failure)
			}
		}
		if node := f.n.node("dn1"); node.Healed {
			t.Errorf("%+v", node)
		}
		if failure := f.n.forget("dn1", 2); failure.Code != "" {
			t.Fatalf("%+v", failure)
		}
		report := f.n.fsck()
		if report.Missing != 2 || report.Problems[0].Action != "no replica is left: restore the file from elsewhere" || len(report.Problems[0].Lost) != 0 {
			t.Errorf("%+v", report)
		}
	})
}

// TestForgottenByItself: who was drained and switched off is forgotten, who was
// down for long and is not needed, and nobody else.
func TestForgottenByItself(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t, func(config *namenode.Config) { config.Set(clusterconfig.ForgetAfter, "0") }), "dn1", "dn2", "dn3", "dn4", "dn5")
		f.n.drain("dn5")
		f.obeyUntil("dn5", protocol.StateDrained)
		_, on := f.upload("/f")
		f.mute["dn5"], f.mute[on[0]] = true, true
		alarmed := false
		virtual.Eventually(t, "dn5 is forgotten", func() bool {
			f.obey()
			alarmed = alarmed || f.n.metric(datanodes("down")) == "2"
			return !f.n.knows("dn5")
		})
		if alarmed {
			t.Error("the drained node counted as down")
		}
		virtual.Eventually(t, "the other is healed", func() bool { f.obey(); return f.n.node(on[0]).Healed })
		if !f.n.knows(on[0]) {
			t.Error("it was forgotten, although none is to be for being down")
		}
	})
}

// TestNextLossIsRepaired: of five DataNodes one has died and is healed. When the
// next dies, that is no partition. The first stays healed, though what it held
// lacks replicas again.
func TestNextLossIsRepaired(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := newFleet(single(t), "dn1", "dn2", "dn3", "dn4", "dn5")
		_, on := f.upload("/f")
		f.mute[on[0]] = true
		virtual.Eventually(t, "the first is healed", func() bool { f.obey(); return f.n.node(on[0]).Healed && f.n.fsck().Healthy })
		f.mute[on[1]] = true
		f.obeyUntil(on[1], protocol.StateDown)
		if report := f.n.fsck(); strings.Contains(fmt.Sprint(report.Problems), "partition") {
			t.Errorf("%+v", report.Problems)
		}
		if !f.n.node(on[0]).Healed {
			t.Error("the first counts as missing again")
		}
		virtual.Eventually(t, "the second is healed, too", func() bool { f.obey(); return f.n.node(on[1]).Healed })
		if report := f.n.fsck(); !report.Healthy {
			t.Errorf("%+v", report)
		}
		_, failure := f.n.call(http.MethodPost, "/replication", protocol.ReplicationRequest{Path: "/f", Replication: 4}, nil)
		if failure.Code != dfs.Invalid || !strings.Contains(failure.Message, "3 DataNodes are registered that are not gone") {
			t.Errorf("%+v", failure)
		}
		f.mute[on[0]] = false
		virtual.Eventually(t, "the first is back", func() bool { f.beat(); return f.n.node(on[0]).State == protocol.StateUp })
		if f.n.node(on[0]).Healed {
			t.Error("it answers and counts as healed")
		}
	})
}
