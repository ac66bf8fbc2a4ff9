package cluster

import (
	"context"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// scriptedTasks reports each step, and finishes preparing when it is told to.
type scriptedTasks struct {
	prepared chan struct{}
	steps    chan string
}

func (d scriptedTasks) prepareToLead(context.Context) error {
	d.steps <- "prepare"
	<-d.prepared
	return nil
}

func (d scriptedTasks) lead(ctx context.Context) error {
	d.steps <- "lead"
	<-ctx.Done()
	d.steps <- "end"
	return nil
}

func (d scriptedTasks) keepLease(context.Context) {}

// TestReignFollowsRaft drives a leadership of its own beside a raft that leads.
func TestReignFollowsRaft(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newGroup(t, 1)[0]
		life := newLifecycle(nil)
		l := &leadership{life: life, state: n.raftState, raft: n.raft, logger: hclog.NewNullLogger(), closing: n.Group.cfg.closing}
		d := scriptedTasks{prepared: make(chan struct{}), steps: make(chan string)}
		notify := make(chan bool)
		life.tasks.Go(func() { l.watchLeadership(notify, d) })
		expect := func(step string, leads bool, term uint64) {
			t.Helper()
			if got := <-d.steps; got != step || l.IsLeader() != leads || l.LeaderTerm() != term {
				t.Errorf("step %s, leads %v in term %d; want %s, %v, %d", got, l.IsLeader(), l.LeaderTerm(), step, leads, term)
			}
		}
		for range 2 {
			notify <- true
			expect("prepare", false, 0)
			d.prepared <- struct{}{}
			expect("lead", true, n.Term())
			notify <- false
			expect("end", false, 0)
		}
		life.cancel()
		life.tasks.Wait()
	})
}
