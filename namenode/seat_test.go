package namenode_test

import (
	"net/http"
	"os"
	"testing"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// startedAgain stops a member, copies its meta-dir and starts the member again,
// and returns it and how to start the copy.
func startedAgain(t *testing.T, original *nameNode) (back *nameNode, copied namenode.Config) {
	t.Helper()
	original.stop()
	copied = original.config
	copied.MetaDir = t.TempDir()
	if err := os.CopyFS(copied.MetaDir, os.DirFS(original.config.MetaDir)); err != nil {
		t.Fatal(err)
	}
	back = open(t, original.config)
	virtual.Eventually(t, "the original to be back", func() bool {
		response, _ := back.raw(http.MethodGet, "/ready", nil)
		return response.StatusCode == http.StatusOK
	})
	return back, copied
}

// elsewhere gives a NameNode addresses of its own.
func elsewhere(t *testing.T, config *namenode.Config) {
	t.Helper()
	config.Addr, config.RaftAddr = port.Addr(t), port.Addr(t)
	config.Advertise, config.RaftAdvertise = "http://"+config.Addr, config.RaftAddr
	var peers []cluster.Peer
	for _, peer := range config.Peers {
		if peer.ID == config.ID {
			peer = cluster.Peer{ID: peer.ID, RaftAddr: config.RaftAddr, URL: config.Advertise}
		}
		peers = append(peers, peer)
	}
	config.Peers = peers
}

// TestCopiedNameNodeEnds starts a copy of a member's meta-dir at other addresses,
// while the member runs.
func TestCopiedNameNodeEnds(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		original := others(nodes, leader)[0]
		leader.waitAnnounced(original.ID())
		back, copied := startedAgain(t, original)
		elsewhere(t, &copied)
		if err := open(t, copied).mustFail("stop one of the two"); dfs.CodeOf(err) != dfs.Conflict {
			t.Errorf("the copy ends with %v", err)
		}
		if back.HasFailed() {
			t.Errorf("the original ended: %v", back.Wait())
		}
		for _, m := range waitLeader(t, append(others(nodes, original), back)).membership().Members {
			if m.ID == back.ID() && (m.URL != back.URL() || m.RaftAddr != back.RaftAddr()) {
				t.Errorf("the group looks for %s at %s and %s", m.ID, m.URL, m.RaftAddr)
			}
		}
	})
}

// TestCopyCannotBeLetIn: an operator asks for a copy of a member that lives to be
// let in, and it is the copy that ends.
func TestCopyCannotBeLetIn(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		original := others(nodes, leader)[0]
		leader.waitAnnounced(original.ID())
		back, copied := startedAgain(t, original)
		virtual.Eventually(t, "the group to know the original as it is now", func() bool { return leader.Seat(back.ID()) == back.Incarnation() })
		for range 2 { // so that the copy has a higher count
			elsewhere(t, &copied)
			clone := open(t, copied)
			status, failure := leader.call(http.MethodPost, "/cluster/join", protocol.JoinRequest{ID: clone.ID(), RaftAddr: copied.RaftAdvertise, URL: copied.Advertise}, nil)
			if failure.Code != dfs.Conflict {
				t.Errorf("status %d, %+v", status, failure)
			}
			if got := leader.Seat(back.ID()); got != back.Incarnation() {
				t.Errorf("the group takes start %d for %s, which is start %d", got.Count, back.ID(), back.Incarnation().Count)
			}
			clone.stop()
		}
	})
}

// TestDeposedLeaderEndsNobody: a leader that is cut off from the others may not
// know what they have decided since.
func TestDeposedLeaderEndsNobody(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		rest := others(nodes, leader)
		member := rest[0]
		virtual.Eventually(t, "the group to know the member as it is", func() bool { return leader.Seat(member.ID()) == member.Incarnation() })
		request := protocol.AnnounceRequest{
			ID: member.ID(), Instance: leader.Instance(member.ID()), URL: member.URL(), RaftAddr: port.Addr(t),
			Incarnation: member.Incarnation().Count, Nonce: 7,
		}
		if _, failure := leader.call(http.MethodPost, "/cluster/announce", request, nil); failure.Code != dfs.Conflict {
			t.Fatalf("a copy: %+v", failure)
		}
		for _, n := range rest {
			n.stop()
		}
		if _, failure := leader.call(http.MethodPost, "/cluster/announce", request, nil); failure.Code == "" || failure.Code == dfs.Conflict {
			t.Errorf("a copy, of one that nobody follows: %+v", failure)
		}
	})
}
