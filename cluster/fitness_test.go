package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testbed/memnet"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
)

// smallWhen gives a member too little memory for the state as long as small says so.
func smallWhen(small func(dfs.NodeID) bool) func(*Config) {
	return func(cfg *Config) {
		id := cfg.ID
		cfg.Memory = func() (used, limit int64) {
			if small(id) {
				return 100 << 20, 64 << 20
			}
			return 100 << 20, 1 << 30
		}
	}
}

// replaySlowly restarts a member, which then takes a second for each entry.
func (n *node) replaySlowly() {
	n.stop()
	n.applyTime.Store(int64(time.Second))
	n.t.Cleanup(func() { n.applyTime.Store(0) })
	n.start()
}

func wantRefusal(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Errorf("the error is %v, want one with %q", err, words)
	}
}

func TestAMemberThatReplaysItsLogDoesNotGetTheLeadership(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		makeLeader(t, nodes, nodes[0])
		applyMany(t, nodes[0], "a", 40)
		time.Sleep(5 * time.Second)
		nodes[1].replaySlowly()
		time.Sleep(2 * time.Second)
		wantRefusal(t, nodes[0].Transfer(testContext(t), "nn2"), "it has applied the log up to")
		nodes[0].stop()
		time.Sleep(time.Second)
		if !nodes[2].IsLeader() {
			t.Error("the member that is up to date does not lead")
		}
	})
}

func TestAMemberThatIsElectedWhileItReplaysHandsOver(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		makeLeader(t, nodes, nodes[0])
		applyMany(t, nodes[0], "a", 40)
		time.Sleep(5 * time.Second)
		nodes[1].replaySlowly()
		time.Sleep(2 * time.Second)
		if err := nodes[0].transferTo(testContext(t), nodes[0].Term(), nodes[0].servers()[1]); err != nil { // as an election may end
			t.Fatal(err)
		}
		began := time.Now()
		if leader := leaderOf(t, nodes...); leader == nodes[1] || time.Since(began) > 3*time.Second {
			t.Errorf("%s leads after %s", leader.host, time.Since(began))
		}
	})
}

func TestALeaderWithTooLittleMemoryHandsOver(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var shrunk atomic.Bool
		nodes := newGroup(t, 3, smallWhen(func(id dfs.NodeID) bool { return shrunk.Load() && id != "nn3" }))
		makeLeader(t, nodes, nodes[0])
		time.Sleep(2 * linkLife)
		shrunk.Store(true)
		if !nodes[0].HandsOver() {
			t.Error("the leader does not know at once that it will hand over")
		}
		virtual.Eventually(t, "the large member leads", nodes[2].IsLeader)
		wantRefusal(t, nodes[2].Transfer(testContext(t), ""), "nn2 cannot become the leader: it has 64.0 MiB of memory")
	})
}

func TestOnlyAFitMemberGetsAVote(t *testing.T) {
	for name, harm := range map[string]func(*testing.T, *node, *atomic.Bool){
		"memory": func(_ *testing.T, joiner *node, harmed *atomic.Bool) {
			smallWhen(func(dfs.NodeID) bool { return harmed.Load() })(&joiner.cfg)
		},
		"space": func(_ *testing.T, joiner *node, harmed *atomic.Bool) {
			fullWhen(func(dfs.NodeID) bool { return harmed.Load() })(&joiner.cfg)
		},
		"link": func(t *testing.T, joiner *node, _ *atomic.Bool) { memnet.For(t).Cut(joiner.host, "nn2") },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				nodes := newGroup(t, 3, smallWhen(func(dfs.NodeID) bool { return false }))
				makeLeader(t, nodes, nodes[0])
				var harmed atomic.Bool
				harmed.Store(true)
				joiner := newNode(t, "nn4")
				joiner.cfg.Join = true
				harm(t, joiner, &harmed)
				joiner.start()
				time.Sleep(2 * roomInterval)
				if err := nodes[0].Join(testContext(t), "nn4", joiner.RaftAddr()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Second)
				if m, _ := memberOf(t, nodes[0], "nn4"); m.Voter {
					t.Error("it has got a vote")
				}
				harmed.Store(false)
				memnet.For(t).Heal()
				awaitVoter(t, nodes[0], "nn4")
			})
		})
	}
}

func TestATransferTriesTheNextMember(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		makeLeader(t, nodes, nodes[0])
		time.Sleep(5 * time.Second)
		nodes[1].onSync(func(func() bool) { time.Sleep(9 * time.Second) })
		if err := nodes[0].Barrier(testContext(t)); err != nil { // nn2 does not store it, and has applied as much as nn3
			t.Fatal(err)
		}
		if err := nodes[0].Transfer(testContext(t), ""); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "nn3 leads", nodes[2].IsLeader)
	})
}
