package cluster

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (n *node) letIn(joiner *node) {
	n.t.Helper()
	if err := n.Join(testContext(n.t), joiner.cfg.ID, joiner.RaftAddr()); err != nil {
		n.t.Fatal(err)
	}
	awaitVoter(n.t, n, joiner.cfg.ID)
}

func (n *node) remove(other *node) {
	n.t.Helper()
	if err := n.Remove(testContext(n.t), other.cfg.ID); err != nil {
		n.t.Fatal(err)
	}
}

// TestAMajorityElectsAfterAnExchangeThatOneOfItMissed, whether or not the removed member still runs.
func TestAMajorityElectsAfterAnExchangeThatOneOfItMissed(t *testing.T) {
	for name, removedRuns := range map[string]bool{"the removed one is off": false, "it returns without knowing": true} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				nodes := newGroup(t, 5)
				leader, removed, away := nodes[0], nodes[1], nodes[2]
				makeLeader(t, nodes, leader)
				removed.stop()
				away.stop()
				joiner := newJoiner(t, "nn6")
				leader.letIn(joiner)
				for _, n := range []*node{removed, nodes[3], nodes[4]} {
					leader.remove(n)
					n.stop()
				}
				applyMany(t, leader, "missed", 1)
				leader.crash()
				if removedRuns {
					removed.start()
				}
				away.start()
				apply(t, []*node{away, joiner}, "after")
				awaitEntry(t, away, "missed0")
			})
		})
	}
}

func TestAMajorityElectsAMemberWhoseNewDirectoryOneOfItMissed(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader, renewed, away := nodes[0], nodes[1], nodes[2]
		makeLeader(t, nodes, leader)
		away.stop()
		old := renewed.cfg.Instance
		away.cfg.Known = func(id dfs.NodeID) (member.Known, bool) { // as a state does until it has caught up
			return member.Known{Instance: old}, id == "nn2" && len(away.machine.entries()) == 0
		}
		helper := newJoiner(t, "nn4")
		leader.letIn(helper)
		leader.remove(renewed)
		renewed.stop()
		renewed.wipe()
		renewed.cfg.Peers = nil
		renewed.cfg.Join = true
		leader.letIn(renewed.start())
		leader.remove(helper)
		helper.stop()
		applyMany(t, leader, "missed", 1)
		leader.crash()
		away.start()
		apply(t, []*node{away, renewed}, "after")
		awaitEntry(t, away, "missed0")
	})
}

func TestARemovedMemberIsNotElected(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader, removed, other := nodes[0], nodes[1], nodes[2]
		makeLeader(t, nodes, leader)
		removed.stop()
		leader.remove(removed)
		leader.crash()
		term := other.Term()
		removed.start()
		time.Sleep(20 * time.Second)
		if removed.IsLeader() || other.IsLeader() || other.Term() != term {
			t.Errorf("there was an election: term %d follows %d", other.Term(), term)
		}
	})
}

func TestAMemberThatIsHeldBackGetsItsVoteLater(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var free atomic.Bool
		leader := newGroup(t, 1, func(c *Config) { c.HoldsBack = func(dfs.NodeID) bool { return !free.Load() } })[0]
		joiner := newJoiner(t, "nn2")
		if err := leader.Join(testContext(t), "nn2", joiner.RaftAddr()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if m, _ := memberOf(t, leader, "nn2"); m.Voter {
			t.Error("it has got a vote")
		}
		receive(t, "the join is announced", leader.MembersChanged())
		free.Store(true)
		awaitVoter(t, leader, "nn2")
		receive(t, "the vote is announced", leader.MembersChanged())
	})
}
