package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// slowestWrite writes through leader for ten seconds, while transfer is called again and again.
func slowestWrite(t *testing.T, leader *node, transfer func(context.Context) error) (slowest time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	var transfers sync.WaitGroup
	defer transfers.Wait()
	defer cancel()
	transfers.Go(func() {
		for dfs.Sleep(ctx, 50*time.Millisecond) == nil {
			if err := transfer(ctx); dfs.CodeOf(err) != dfs.Unavailable {
				t.Errorf("the transfer ends with %v", err)
			}
		}
	})
	for dfs.Sleep(ctx, 100*time.Millisecond) == nil {
		began := time.Now()
		applyMany(t, leader, "a", 1)
		slowest = max(slowest, time.Since(began))
	}
	return slowest
}

func TestTransferToAnUnfitMemberDelaysNoWrite(t *testing.T) {
	for name, harm := range map[string]func(*testing.T, *node){
		"dead":    func(_ *testing.T, n *node) { n.crash() },
		"cut off": func(t *testing.T, n *node) { memnet.For(t).Cut(n.host, memnet.Any) },
		"behind":  func(_ *testing.T, n *node) { n.onSync(func(func() bool) { time.Sleep(9 * time.Second) }) },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				nodes := newGroup(t, 3)
				leader := leaderOf(t, nodes...)
				target := others(nodes, leader)[0]
				harm(t, target)
				applyMany(t, leader, "missed", 3)
				slowest := slowestWrite(t, leader, func(ctx context.Context) error { return leader.Transfer(ctx, target.cfg.ID) })
				if slowest > 10*time.Millisecond {
					t.Errorf("a write waited %s for a transfer that could not succeed", slowest)
				}
			})
		})
	}
}

// TestInterruptedTransfer loses the target right after the probe. Writes go on soon, and
// so they do when the same member leads again after it was deposed amid such transfers.
func TestInterruptedTransfer(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		target := others(nodes, leader)[0]
		links := memnet.For(t)
		leader.onSync(func(func() bool) { time.Sleep(50 * time.Millisecond) })
		var calls sync.WaitGroup
		calls.Go(func() {
			time.Sleep(10 * time.Millisecond) // the transfer waits for the entry below
			if err := leader.Transfer(testContext(t), target.cfg.ID); dfs.CodeOf(err) != dfs.Unavailable {
				t.Errorf("the transfer ends with %v", err)
			}
		})
		calls.Go(func() {
			for began := time.Now(); !leader.writes.paused() && time.Since(began) < time.Second; {
				time.Sleep(100 * time.Microsecond)
			}
			links.Cut(target.host, memnet.Any)
		})
		began := time.Now()
		for time.Since(began) < time.Second {
			applyMany(t, leader, "a", 1)
		}
		calls.Wait()
		if took := time.Since(began); took > time.Second+2*DefaultTiming().ElectionTimeout {
			t.Errorf("writes were paused until %s", took)
		}

		for range 3 {
			calls.Go(func() { _ = leader.Transfer(testContext(t), target.cfg.ID) }) // however they end
			time.Sleep(500 * time.Millisecond)
		}
		links.Cut(leader.host, memnet.Any)
		calls.Wait()
		links.Heal()
		apply(t, nodes, "b")
		makeLeader(t, nodes, leader)
		applyMany(t, leader, "c", 1)
	})
}

func (g *writeGate) paused() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.resumed != nil
}

// TestTransferUnderLoad: the target wins, and each write is either made or refused for certain.
func TestTransferUnderLoad(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		leader.onSync(func(func() bool) { time.Sleep(10 * time.Millisecond) })
		var writers sync.WaitGroup
		for i := range 8 {
			writers.Go(func() {
				var err error
				for err == nil {
					_, err = leader.Apply(testContext(t), fmt.Append(nil, i))
				}
				if dfs.CodeOf(err) != dfs.NotLeader {
					t.Errorf("a write ends with %v", err)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		term := leader.Term()
		makeLeader(t, nodes, others(nodes, leader)[1])
		writers.Wait()
		if leader.Term() != term+1 {
			t.Errorf("term %d follows term %d", leader.Term(), term)
		}
	})
}

// unpreparedTasks never get past the barrier.
type unpreparedTasks struct{ scriptedTasks }

func (unpreparedTasks) prepareToLead(context.Context) error { return errors.New("no barrier") }

// TestLeaderWithoutABarrierGivesWay although it finds no successor: its connections work,
// but no probe is answered.
func TestLeaderWithoutABarrierGivesWay(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, func(c *Config) { c.Listener = listen(t, string(c.ID), c.RaftAddr) })
		leader := leaderOf(t, nodes...)
		time.Sleep(time.Second)
		for _, n := range others(nodes, leader) {
			n.Group.cfg.Listener.Close()
		}
		r := &reign{ctx: testContext(t), effective: make(chan struct{})}
		term := leader.Term()
		leader.runReign(r, unpreparedTasks{})
		time.Sleep(time.Millisecond)
		if r.ctx.Err() != nil || termLed(leader.raft) == term {
			t.Error("it keeps the leadership")
		}
		for _, n := range nodes {
			n.crash()
		}
	})
}

// TestMembersThatCannotLeadPause between their elections, and find the one that can.
func TestMembersThatCannotLeadPause(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newPeers(t, 3)
		for _, n := range nodes {
			n.cfg.Lead = func(ctx context.Context, g *Group) error {
				return errors.Join(n.mintClusterID(ctx, g), errors.New("cannot lead"))
			}
			n.start()
		}
		time.Sleep(20 * time.Second)
		if term := nodes[0].Term(); term < 10 || term > 30 {
			t.Errorf("%d terms in 20 seconds", term)
		}
		able := nodes[2]
		able.stop()
		able.cfg.Lead = nil
		able.start()
		virtual.Eventually(t, "the able one leads", able.IsLeader)
	})
}
