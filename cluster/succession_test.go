package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// fullWhen makes the disk of a member full as long as full says so.
func fullWhen(full func(dfs.NodeID) bool) func(*Config) {
	return func(cfg *Config) {
		id := cfg.ID
		cfg.freeBytes = func(string) (int64, error) {
			if full(id) {
				return 0, nil
			}
			return 1 << 30, nil
		}
	}
}

// TestFullLeaderHandsOver: the member whose disk is full does not lead for long,
// and leads again, if need be, when it has room.
func TestFullLeaderHandsOver(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var full atomic.Value // ID of the member without room
		full.Store(dfs.NodeID(""))
		nodes := newGroup(t, 3, fullWhen(func(id dfs.NodeID) bool { return full.Load() == id }))
		leader := leaderOf(t, nodes...)
		full.Store(leader.cfg.ID)
		virtual.Eventually(t, "the full leader hands over", func() bool { return !leader.IsLeader() && leader.CheckSpace() != nil })
		wantCode(t, leader.CheckSpace(), dfs.Unavailable)
		next := leaderOf(t, others(nodes, leader)...)
		if err := next.CheckSpace(); err != nil {
			t.Errorf("the new leader: %v", err)
		}
		full.Store(dfs.NodeID(""))
		virtual.Eventually(t, "there is room again", func() bool { return leader.CheckSpace() == nil })

		// The same again, sooner than a handover that was in vain would be repeated.
		virtual.Eventually(t, "the first one leads again", func() bool { return next.Transfer(t.Context(), leader.cfg.ID) == nil || leader.IsLeader() })
		leaderOf(t, nodes...)
		again := time.Now()
		full.Store(leader.cfg.ID)
		virtual.Eventually(t, "the full leader hands over again", func() bool { return !leader.IsLeader() && leader.CheckSpace() != nil })
		if since := time.Since(again); since >= handoverPeriod {
			t.Errorf("it led for another %s", since)
		}
	})
}

// TestFullLeaderTriesAgain: an attempt to hand over that fails is soon repeated,
// and until then nobody is told that there is no other.
func TestFullLeaderTriesAgain(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var full atomic.Value // ID of the member without room
		full.Store(dfs.NodeID(""))
		var attempts atomic.Int64
		nodes := newGroup(t, 3, fullWhen(func(id dfs.NodeID) bool { return full.Load() == id }), func(cfg *Config) {
			cfg.beforeHandOver = func() error {
				if attempts.Add(1) == 1 {
					return errors.New("nobody took over in time")
				}
				return nil
			}
		})
		leader := leaderOf(t, nodes...)
		since := time.Now()
		full.Store(leader.cfg.ID)
		virtual.Eventually(t, "the first attempt is made", func() bool { return attempts.Load() > 0 })
		wantCode(t, leader.CheckSpace(), dfs.Unavailable)
		virtual.Eventually(t, "the full leader hands over", func() bool { return !leader.IsLeader() })
		if took := time.Since(since); took >= handoverPeriod {
			t.Errorf("it led for another %s", took)
		}
	})
}

func TestFullAndAlone(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var full atomic.Bool
		full.Store(true)
		n := newNode(t, "nn1")
		fullWhen(func(dfs.NodeID) bool { return full.Load() })(&n.cfg)
		n.start()
		leaderOf(t, n)
		virtual.Eventually(t, "it says that nobody else can lead", func() bool { return dfs.CodeOf(n.CheckSpace()) == dfs.NoSpace })
		full.Store(false)
		virtual.Eventually(t, "there is room again", func() bool { return n.CheckSpace() == nil })
	})
}

// TestFullAmongFull: a full leader hands over to the one that has room, and when
// all are full the one that leads says so instead of passing it round.
func TestFullAmongFull(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var roomy atomic.Value // ID of the only member with room
		roomy.Store(dfs.NodeID(""))
		var full atomic.Bool
		nodes := newGroup(t, 3, fullWhen(func(id dfs.NodeID) bool { return full.Load() && roomy.Load() != id }))
		leader := leaderOf(t, nodes...)
		last := others(nodes, leader)[1]
		roomy.Store(last.cfg.ID)
		full.Store(true)
		virtual.Eventually(t, "the one with room leads", func() bool { return last.IsLeader() && last.CheckSpace() == nil })
		roomy.Store(dfs.NodeID(""))
		virtual.Eventually(t, "the leader says that nobody has room", func() bool { return dfs.CodeOf(leaderOf(t, nodes...).CheckSpace()) == dfs.NoSpace })
		full.Store(false)
		virtual.Eventually(t, "there is room again", func() bool { return leaderOf(t, nodes...).CheckSpace() == nil })
	})
}
