package namenode_test

import (
	"archive/tar"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// waitAnnounced waits until the state knows the meta-dir of a member.
func (n *nameNode) waitAnnounced(id dfs.NodeID) {
	n.t.Helper()
	virtual.Eventually(n.t, string(id)+" has been announced", func() bool { return n.Instance(id) != "" })
}

func TestFollowersRedirect(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)
		for _, follower := range others(nodes, leader) {
			virtual.Eventually(t, "the follower knows the leader", func() bool {
				reply := follower.membership()
				return reply.Leader != nil && reply.Leader.ID == leader.ID()
			})
			response, _ := follower.raw(http.MethodPost, "/mkdir", []byte(`{"path":"/b"}`))
			if response.StatusCode != http.StatusTemporaryRedirect ||
				response.Header.Get(protocol.HeaderLeader) != leader.URL() ||
				response.Header.Get("Location") != leader.URL()+"/mkdir" {
				t.Fatalf("%s %v", response.Status, response.Header)
			}
			if status, _ := follower.call(http.MethodGet, "/stat?path=/a", nil, nil); status != http.StatusTemporaryRedirect {
				t.Fatalf("a linearizable read at a follower: %d", status)
			}
			if _, failure := follower.call(http.MethodPost, "/nodes/drain", `{"id":"dn1"}`, nil); failure.Code != dfs.NotLeader {
				t.Fatalf("a drain at a follower: %+v", failure)
			}
			virtual.Eventually(t, "the follower has it too", func() bool {
				status, _ := follower.call(http.MethodGet, "/stat?path=/a&consistency=stale", nil, nil)
				return status == http.StatusOK
			})
		}
	})
}

func TestAFollowerShowsItsNodesBesideTheRedirect(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		follower := others(nodes, leader)[0]
		var ids []dfs.NodeID
		// Clients read no more than 64 KiB of a rejection, so a longer table is left out.
		for _, c := range []struct{ registered, shown int }{{2, 2}, {400, 0}} {
			known := len(ids)
			for len(ids) < c.registered {
				ids = append(ids, dfs.NodeID(fmt.Sprint("dn", len(ids))))
			}
			register(t, leader, ids[known:]...)
			var reply protocol.NodesReply
			virtual.Eventually(t, "the follower knows the DataNodes", func() bool {
				follower.must(http.MethodGet, "/nodes?consistency=stale", nil, &reply)
				return len(reply.Nodes) == c.registered
			})
			response, body := follower.raw(http.MethodGet, "/nodes", nil)
			var got struct {
				protocol.NodesReply
				protocol.ErrorReply
			}
			if err := json.Unmarshal(body, &got); err != nil {
				t.Fatal(err)
			}
			if response.StatusCode != http.StatusTemporaryRedirect || response.Header.Get("Location") != leader.URL()+"/nodes" ||
				got.Error.Code != dfs.NotLeader || len(got.Nodes) != c.shown {
				t.Fatalf("of %d DataNodes: %s %v %.300s", c.registered, response.Status, response.Header, body)
			}
		}
	})
}

func TestExactlyOnceAcrossLeaders(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil, protocol.HeaderRequestID, "one")
		members := leader.membership()
		if members.ClusterID == "" || len(members.Members) != 3 || members.Leader.ID != leader.ID() {
			t.Fatalf("%+v", members)
		}
		leader.stop()
		next := waitLeader(t, others(nodes, leader))
		next.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil, protocol.HeaderRequestID, "one")
		if status, failure := next.call(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil, protocol.HeaderRequestID, "two"); status != 409 {
			t.Fatalf("%d %+v", status, failure)
		}
	})
}

func TestTransfer(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		heir := leader.handOver(nodes)
		if status, _ := heir.call(http.MethodPost, "/cluster/transfer", `{"id":"nn9"}`, nil); status < 400 {
			t.Fatalf("transfer to a stranger: %d", status)
		}
	})
}

// TestJoinAndRemove grows the group to four, then removes the leader of the
// time, which says so and ends.
func TestJoinAndRemove(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)

		config := testConfig(t, "nn4")
		config.Join = []string{leader.URL()}
		joiner := open(t, config)
		response, body := joiner.raw(http.MethodGet, "/ready", nil)
		if response.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(body), "dfs admin join nn4") {
			t.Fatalf("before it is let in: %s %s", response.Status, body)
		}
		join := protocol.JoinRequest{ID: "nn4", RaftAddr: joiner.RaftAddr(), URL: joiner.URL()}
		wrong := join
		wrong.RaftAddr = "127.0.0.1:1"
		if status, failure := leader.call(http.MethodPost, "/cluster/join", wrong, nil); status < 400 {
			t.Fatalf("a join that cannot be reached: %d %+v", status, failure)
		}
		leader.must(http.MethodPost, "/cluster/join", join, nil)
		leader.must(http.MethodPost, "/cluster/join", join, nil) // again: nothing more happens
		all := append(nodes, joiner)
		roles := func(at *nameNode) map[dfs.NodeID]string {
			found := make(map[dfs.NodeID]string)
			for _, m := range at.membership().Members {
				found[m.ID] = m.Role
				if m.URL == "" {
					found[m.ID] += " without URL"
				}
			}
			return found
		}
		virtual.Eventually(t, "every NameNode shows nn4 as a voter", func() bool {
			for _, n := range all {
				if roles(n)["nn4"] != protocol.RoleVoter {
					return false
				}
			}
			return true
		})

		if status, _ := leader.call(http.MethodPost, "/cluster/remove", protocol.MemberRequest{ID: leader.ID()}, nil); status != http.StatusTemporaryRedirect && status != http.StatusServiceUnavailable {
			t.Fatalf("the leader was asked to remove itself: %d", status)
		}
		var next *nameNode
		virtual.Eventually(t, "the next leader has removed the old one", func() bool {
			if next = leaderOf(all); next == nil || next == leader {
				return false
			}
			status, _ := next.call(http.MethodPost, "/cluster/remove", protocol.MemberRequest{ID: leader.ID()}, nil)
			return status == http.StatusOK
		})
		next.must(http.MethodPost, "/cluster/remove", protocol.MemberRequest{ID: leader.ID()}, nil) // a retry
		if _, still := roles(next)[leader.ID()]; still {
			t.Fatalf("members: %v", roles(next))
		}
		leader.mustFail("was removed from the Raft group")
		next.must(http.MethodGet, "/stat?path=/a", nil, nil)
	})
}

// TestAnnounce: only the leader is told where a member is. A member may move, and a
// stranger is refused.
func TestAnnounce(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		rest := others(nodes, leader)
		member, follower := rest[0], rest[1]
		leader.waitAnnounced(member.ID())
		request := protocol.AnnounceRequest{
			ID: member.ID(), Instance: leader.Instance(member.ID()), URL: member.URL(),
			RaftAddr:    strings.Replace(member.RaftAddr(), "127.0.0.1", "localhost", 1),
			Incarnation: member.Incarnation().Count, Nonce: member.Incarnation().Nonce,
		}
		if _, failure := follower.call(http.MethodPost, "/cluster/announce", request, nil); failure.Code != dfs.NotLeader {
			t.Errorf("to one that does not lead: %+v", failure)
		}
		leader.must(http.MethodPost, "/cluster/announce", request, nil)
		if got := leader.member(request.ID).RaftAddr; got != request.RaftAddr || got == member.config.RaftAddr {
			t.Errorf("it has moved to %s, and is looked for at %s", request.RaftAddr, got)
		}
		request.ID = "nn9"
		if _, failure := leader.call(http.MethodPost, "/cluster/announce", request, nil); failure.Code != dfs.Conflict {
			t.Errorf("a stranger: %+v", failure)
		}
	})
}

// TestLostMetaDir: a member that comes back empty has forgotten votes and
// entries, and must not take part again under its old name.
func TestLostMetaDir(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)
		victim := others(nodes, leader)[0]
		virtual.Eventually(t, "the follower has been announced", func() bool {
			response, _ := victim.raw(http.MethodGet, "/files?path=/nothing&consistency=stale", nil)
			return response.Header.Get(protocol.HeaderClusterID) != "" && leader.Instance(victim.ID()) != ""
		})
		config := victim.config
		victim.stop()
		config.MetaDir = t.TempDir()
		if err := open(t, config).mustFail("dfs admin remove"); dfs.CodeOf(err) != dfs.Conflict {
			t.Fatalf("the empty member ends with %v", err)
		}
	})
}

// TestSnapshotDocuments looks at what an operator sees of a snapshot.
func TestSnapshotDocuments(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		nodes := register(t, n, "dn1", "dn2", "dn3")
		for i := range 5 {
			n.upload(nodes, fmt.Sprintf("/d/f%d", i), "data")
		}
		var reply protocol.SnapshotReply
		n.must(http.MethodPost, "/cluster/snapshot", `{}`, &reply)
		if reply.Index == 0 {
			t.Fatal("the snapshot covers nothing")
		}
		time.Sleep(time.Millisecond)                            // Raft names snapshots by the millisecond
		n.must(http.MethodPost, "/cluster/snapshot", `{}`, nil) // nothing new is no error
		documents := make(map[string][]byte)
		for _, name := range []string{"files.json", "nodes.json"} {
			data, err := os.ReadFile(filepath.Join(n.MetaDir(), name))
			if err != nil || !json.Valid(data) {
				t.Fatalf("%s: %v, valid JSON: %t", name, err, json.Valid(data))
			}
			documents[name] = data
		}
		states, err := filepath.Glob(filepath.Join(n.MetaDir(), "raft", "snapshots", "*", "state.bin"))
		if err != nil || len(states) == 0 {
			t.Fatalf("no Raft snapshot: %v", err)
		}
		file, err := os.Open(states[len(states)-1])
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		archive := tar.NewReader(file)
		for _, want := range []string{"files.json", "nodes.json"} {
			header, err := archive.Next()
			if err != nil || header.Name != want {
				t.Fatalf("the snapshot holds %+v, %v", header, err)
			}
			data, err := io.ReadAll(archive)
			if err != nil || string(data) != string(documents[want]) {
				t.Fatalf("%s in the snapshot is not that in the meta-dir (%v)", want, err)
			}
		}
		if _, err := archive.Next(); err != io.EOF {
			t.Fatalf("the snapshot holds more: %v", err)
		}
	})
}
