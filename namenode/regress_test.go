package namenode_test

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// again starts a stopped member from the same meta-dir, at a Raft address that may be new.
func again(t *testing.T, config namenode.Config, raftAddr string) *nameNode {
	t.Helper()
	config.RaftAddr, config.RaftAdvertise, config.Peers = raftAddr, raftAddr, slices.Clone(config.Peers)
	for i := range config.Peers {
		if config.Peers[i].ID == config.ID {
			config.Peers[i].RaftAddr = raftAddr
		}
	}
	return open(t, config)
}

// TestRequestIDOfAnotherKindOfCall: one ID for a whole upload must not make the
// commit look done.
func TestRequestIDOfAnotherKindOfCall(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		nodes := register(t, n, "dn1", "dn2", "dn3")
		var allocation protocol.Allocation
		n.must(http.MethodPost, "/files", `{"path":"/f","num_chunks":1}`, &allocation, protocol.HeaderRequestID, "r1")
		nodes["dn1"].hold(allocation.Chunks[0].ID, "data")
		for route, body := range map[string]string{"/commit": `{"chunks":[]}`, "/chunks": `{"num_chunks":1}`} {
			status, failure := n.call(http.MethodPost, "/uploads/"+allocation.UploadID.String()+route, body, nil, protocol.HeaderRequestID, "r1")
			if status != 400 || failure.Code != dfs.Invalid || !strings.Contains(failure.Message, "another kind of call") {
				t.Errorf("%s: %d %+v", route, status, failure)
			}
		}
	})
}

// TestRetryOfLargeCommitUnderWay: the first try of a commit that takes several
// log entries is still under way when the client tries again.
func TestRetryOfLargeCommitUnderWay(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		nodes := register(t, n, "dn1", "dn2", "dn3")
		parts := make([]string, 1600)
		for i := range parts {
			parts[i] = strconv.Itoa(i)
		}
		allocation, commit := n.store(nodes, "/big", parts...)
		var asked atomic.Int64
		release := make(chan struct{})
		for _, d := range nodes {
			inner := d.server.Config.Handler
			d.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				asked.Add(1)
				<-release
				inner.ServeHTTP(w, r)
			})
		}
		route := "/uploads/" + allocation.UploadID.String() + "/commit"
		var statuses [2]int
		var tries sync.WaitGroup
		try := func(i int) {
			statuses[i], _ = n.call(http.MethodPost, route, commit, nil, protocol.HeaderRequestID, "r7")
		}
		tries.Go(func() { try(0) })
		virtual.Eventually(t, "the first try asks the DataNodes", func() bool { return asked.Load() >= 3 })
		tries.Go(func() { try(1) })
		close(release)
		tries.Wait()
		if statuses != [2]int{200, 200} {
			t.Fatalf("the two tries were answered %v", statuses)
		}
	})
}

// TestRaftDirectoryGone: half a meta-dir is worse than none. The member would
// vote again without its log, or serve an empty namespace as the old cluster.
func TestRaftDirectoryGone(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		n := lead(t, config)
		n.must(http.MethodPost, "/mkdir", `{"path":"/precious"}`, nil)
		n.stop()
		if err := os.RemoveAll(filepath.Join(config.MetaDir, "raft")); err != nil {
			t.Fatal(err)
		}
		open(t, config).mustFail("its Raft log is gone")
	})
}

// TestNoVoteBeforeAdmission: a joiner that cannot reach the group it was told to
// join must not raise the quorum of the group that lets it in.
func TestNoVoteBeforeAdmission(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		config := testConfig(t, "nn2")
		config.Join = []string{deadURL(t)}
		stuck := open(t, config)
		n.must(http.MethodPost, "/cluster/join", protocol.JoinRequest{ID: "nn2", RaftAddr: stuck.RaftAddr(), URL: stuck.URL()}, nil)
		var who protocol.IdentityReply
		stuck.must(http.MethodGet, "/identity", nil, &who)
		if recorded := n.Instance("nn2"); recorded == "" || recorded != who.Instance {
			t.Errorf("the join has noted the meta-dir %q, not %q", recorded, who.Instance)
		}
		// Long enough for a promotion: two looks, half a second apart.
		deadline := time.Now().Add(3 * time.Second)
		for i := 0; time.Now().Before(deadline); i++ {
			n.must(http.MethodPost, "/mkdir", protocol.MkdirRequest{Path: "/d" + strconv.Itoa(i)}, nil)
			reply := n.membership()
			if len(reply.Members) != 2 || reply.Members[1].Role != protocol.RoleNonvoter {
				t.Fatalf("%+v", reply.Members)
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// TestMovedRaftAddress: the leader cannot reach a member that was started again
// at another address; the member has to say where it is.
func TestMovedRaftAddress(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		member := others(nodes, leader)[0]
		id := member.ID()
		leader.waitAnnounced(id)
		member.stop()
		moved := port.Addr(t)
		again(t, member.config, moved)
		virtual.Eventually(t, "the leader knows the new address", func() bool { return leader.member(id).RaftAddr == moved })
	})
}

// TestRestartedAfterRemoval: a NameNode that was stopped when it was removed
// learns of it when it starts again, and its meta-dir cannot be used to rejoin.
func TestRestartedAfterRemoval(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t)
		member := others(nodes, leader)[0]
		id, raftAddr := member.ID(), member.RaftAddr()
		leader.waitAnnounced(id)
		member.stop()
		leader.must(http.MethodPost, "/cluster/remove", protocol.MemberRequest{ID: id}, nil)
		again(t, member.config, raftAddr).mustFail("was removed from the Raft group")
	})
}

// TestGracefulStopSendsCallersOn: what a leader that is stopping cannot finish
// is tried again elsewhere, not given up.
func TestGracefulStopSendsCallersOn(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := single(t)
		nodes := register(t, n, "dn1", "dn2", "dn3")
		allocation, commit := n.store(nodes, "/f", "data")
		asked := make(chan struct{}, 3)
		release := make(chan struct{})
		for _, d := range nodes {
			inner := d.server.Config.Handler
			d.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				asked <- struct{}{}
				<-release
				inner.ServeHTTP(w, r)
			})
		}
		url := n.URL()
		var calls sync.WaitGroup
		calls.Go(func() {
			response, err := n.http.Post(url+"/uploads/"+allocation.UploadID.String()+"/commit", "application/json", strings.NewReader(string(encode(t, commit))))
			if err != nil {
				t.Errorf("the call was cut: %v", err)
				return
			}
			defer response.Body.Close()
			if response.StatusCode == http.StatusServiceUnavailable && response.Header.Get("Retry-After") == "" {
				t.Error("a call during a graceful stop was refused for good")
			}
		})
		<-asked
		calls.Go(n.stop)
		virtual.Eventually(t, "it no longer leads", func() bool {
			response, err := n.http.Get(url + "/nodes")
			if err != nil {
				return true
			}
			defer response.Body.Close()
			return response.StatusCode != http.StatusOK
		})
		close(release)
		calls.Wait()
	})
}
