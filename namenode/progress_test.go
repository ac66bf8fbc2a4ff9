package namenode_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// withStall starts a group, and keeps the member that choose returns from applying entries until the test ends.
func withStall(t *testing.T, choose func(leader *nameNode, followers []*nameNode) *nameNode) (stalled *nameNode, rest []*nameNode) {
	t.Helper()
	stalls := map[dfs.NodeID]*iolock.Mutex{"nn1": {}, "nn2": {}, "nn3": {}}
	nodes, leader := group(t, func(c *namenode.Config) { c.StallWith(stalls[c.ID]) })
	stalled = choose(leader, others(nodes, leader))
	stalls[stalled.ID()].Lock()
	t.Cleanup(stalls[stalled.ID()].Unlock)
	go func() { // it gets no response if the leader is stalled
		if response, err := leader.http.Post(leader.URL()+"/mkdir", "application/json", strings.NewReader(`{"path":"/held"}`)); err == nil {
			response.Body.Close()
		}
	}()
	return stalled, others(nodes, stalled)
}

// TestLeaderThatStandsStillHandsOver: a leader that applies nothing any more
// goes on sending heartbeats, so it is the one who has to see to it that another
// leads.
func TestLeaderThatStandsStillHandsOver(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		stalled, rest := withStall(t, func(leader *nameNode, _ []*nameNode) *nameNode { return leader })
		waitLeader(t, rest).must(http.MethodPost, "/mkdir", `{"path":"/next"}`, nil)
		if stalled.HasFailed() {
			t.Errorf("it has left the group instead of handing over: %v", stalled.Wait())
		}
	})
}

// TestStandstillEndsTheProcess: a follower that applies nothing any more says so
// to probes, and leaves the group when that does not pass.
func TestStandstillEndsTheProcess(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		follower, rest := withStall(t, func(_ *nameNode, followers []*nameNode) *nameNode { return followers[0] })
		sick := func() bool {
			response, body := follower.raw(http.MethodGet, "/health", nil)
			var said protocol.HealthReply
			if json.Unmarshal(body, &said) != nil || response.StatusCode != http.StatusServiceUnavailable {
				return false
			}
			if response.Header.Get(protocol.HeaderAppliedIndex) != "" {
				t.Error("/health reads the state, which an Apply that hangs keeps locked")
			}
			return strings.HasPrefix(said.Status, "applying the Raft log")
		}
		if sick() {
			t.Error("/health tells of a standstill at once")
		}
		virtual.Eventually(t, "/health tells of the standstill", sick)
		if follower.HasFailed() {
			t.Error("probes are told only when it ends")
		}
		follower.mustFail("applying the Raft log has made no progress", "start it again")
		if !sick() {
			t.Error("/health tells of no standstill after that")
		}
		waitLeader(t, rest).must(http.MethodPost, "/mkdir", `{"path":"/goes-on"}`, nil)
	})
}
