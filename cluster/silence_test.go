package cluster

import (
	"context"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func wantLeaderKept(t *testing.T, leader *node, trouble func()) {
	t.Helper()
	term := leader.Term()
	trouble()
	time.Sleep(time.Second)
	if !leader.IsLeader() || leader.Term() != term {
		t.Error("the leader was lost although its messages were only late")
	}
}

// TestLateResponsesKeepTheLeader also shows that setRaftLease fits this version of raft.
func TestLateResponsesKeepTheLeader(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader := leaderOf(t, newGroup(t, 3)...)
		wantLeaderKept(t, leader, func() {
			memnet.For(t).Cut(leader.host, memnet.Any)
			time.Sleep(DefaultTiming().LeaderLease + leaderGrace/4)
			memnet.For(t).Heal()
		})
	})
}

func TestLateHeartbeatsKeepTheLeader(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const tooShort = 5 * time.Millisecond // runs out between any two messages, as on a starved machine
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		wantLeaderKept(t, leader, func() {
			for _, n := range others(nodes, leader) {
				n.timeouts.update(func() { n.timeouts.configured = Timing{tooShort, tooShort, tooShort, tooShort} })
			}
		})
	})
}

// TestLeaderStepsDownWithoutAMajority does not wait for raft's own lease.
func TestLeaderStepsDownWithoutAMajority(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader := leaderOf(t, newGroup(t, 3)...)
		memnet.For(t).Cut(leader.host, memnet.Any)
		time.Sleep(time.Second)
		if leader.leads() || leader.reign.Load() != nil {
			t.Error("the leader has not stepped down")
		}
		wantCode(t, leader.ReadIndex(t.Context()), dfs.NotLeader)
	})
}

// TestKilledLeaderGetsNoGrace: with a context that has ended, any wait would end in false.
func TestKilledLeaderGetsNoGrace(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 2)
		leader := leaderOf(t, nodes...)
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		follower := newGraceTransport(ended, others(nodes, leader)[0].transport)
		virtual.Eventually(t, "a connected leader gets its grace", func() bool { return !follower.leaderIsGone() })
		leader.port.Close()
		virtual.Eventually(t, "the follower gives up at once", follower.leaderIsGone)
	})
}
