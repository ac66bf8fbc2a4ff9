package namenode_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
)

// propose has the leader put something into the log, and waits for nothing.
func (n *nameNode) propose(path string) {
	leader := *n
	go func() {
		request, err := http.NewRequest(http.MethodPost, leader.URL()+"/mkdir", strings.NewReader(`{"path":"`+path+`"}`))
		if err != nil {
			return
		}
		client := &http.Client{Timeout: patience}
		defer client.CloseIdleConnections()
		if response, err := client.Do(request); err == nil { // the test sees what comes of it
			response.Body.Close()
		}
	}()
}

// waitSick waits until /health says that work stands still.
func (n *nameNode) waitSick() {
	n.t.Helper()
	waitUntil(n.t, "/health answers", func() bool {
		client := &http.Client{Timeout: time.Second}
		defer client.CloseIdleConnections()
		response, err := client.Get(n.URL() + "/health")
		if err != nil { // it waits for the state, until it is known that this stands still
			return false
		}
		defer response.Body.Close()
		var said protocol.HealthReply
		err = json.NewDecoder(response.Body).Decode(&said)
		return err == nil && response.StatusCode == http.StatusServiceUnavailable && strings.HasPrefix(said.Status, "applying the Raft log")
	})
}

// TestLeaderThatStandsStillHandsOver: a leader that applies nothing any more
// goes on sending heartbeats, so it is the one who has to see to it that another
// leads. When it goes on again, all is as before.
func TestLeaderThatStandsStillHandsOver(t *testing.T) {
	t.Parallel() // it waits
	nodes := group(t, func(c *namenode.Config) { c.SetStandstill(time.Second, time.Hour) })
	leader := waitLeader(t, nodes)
	release := sync.OnceFunc(leader.HoldState())
	t.Cleanup(release) // or nobody could be closed
	leader.propose("/held")
	var next *nameNode
	waitUntil(t, "another leads", func() bool { // nobody is asked over HTTP, who might send on to the one that hangs
		for _, n := range others(nodes, leader) {
			if n.Leads() {
				next = n
			}
		}
		return next != nil
	})
	release()
	next.must(http.MethodPost, "/mkdir", `{"path":"/next"}`, nil)
}

// withImpatientFollower starts a group in which only one member, which never stands for election,
// takes a second for a standstill. A leader that did so would hand over after a slow fsync.
func withImpatientFollower(t *testing.T, endAfter time.Duration) (leader, follower *nameNode) {
	t.Helper()
	nodes := group(t, func(c *namenode.Config) {
		if c.ID == "nn3" {
			c.Timing = timing(patience)
			c.SetStandstill(time.Second, endAfter)
		}
	})
	return waitLeader(t, nodes[:2]), nodes[2]
}

// TestStandstillIsToldToProbes: /health tells of a standstill long before the NameNode
// gives up for it.
func TestStandstillIsToldToProbes(t *testing.T) {
	t.Parallel() // it waits
	leader, follower := withImpatientFollower(t, time.Hour)
	release := follower.HoldState()
	defer release()
	leader.must(http.MethodPost, "/mkdir", `{"path":"/held"}`, nil)
	follower.waitSick()
}

// TestStandstillEndsTheProcess: a follower that applies nothing any more says so
// to probes, and leaves the group when that does not pass.
func TestStandstillEndsTheProcess(t *testing.T) {
	t.Parallel() // it waits
	leader, follower := withImpatientFollower(t, 3*time.Second)
	waitUntil(t, "/health says that all goes on", func() bool {
		response, _ := follower.raw(http.MethodGet, "/health", nil)
		return response.StatusCode == http.StatusOK
	})
	release := follower.HoldState()
	defer release()
	leader.must(http.MethodPost, "/mkdir", `{"path":"/held"}`, nil)
	follower.waitSick()
	ended := make(chan error, 1)
	go func() { ended <- follower.Wait() }()
	select {
	case err := <-ended:
		if err == nil || !strings.Contains(err.Error(), "applying the Raft log has made no progress") || !strings.Contains(err.Error(), "start it again") {
			t.Errorf("it ends for %v", err)
		}
	case <-time.After(patience):
		t.Fatal("gave up waiting until it ends")
	}
	if response, _ := follower.raw(http.MethodGet, "/health", nil); response.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("/health answers %d after that", response.StatusCode)
	}
	leader.must(http.MethodPost, "/mkdir", `{"path":"/goes-on"}`, nil)
}
