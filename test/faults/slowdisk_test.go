//go:build linux

package faults

import (
	"fmt"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestElectionOnSlowDisks: with 100 ms for every fsync, a leader that is killed gets a successor.
func TestElectionOnSlowDisks(t *testing.T) {
	faults.Duration(t)
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3})
	h := record(t, b, faults.Random(t), "slow")
	syncs := b.SlowSyncs(100*time.Millisecond, b.NameNodes()...)
	b.WaitUntil("the disks are slow", syncs.AllDelayed)
	c := b.Client()
	change := func(name string) { // several times, so that the histories have changes too
		for i := range 5 {
			if err := c.Mkdir(t.Context(), fmt.Sprint(name, i)); err != nil {
				t.Fatal(err)
			}
		}
	}
	change("/before")
	leader := b.LeaderAmong(b.NameNodes()...)
	b.Kill(leader)
	b.LeaderAmong(b.Others(leader)...)
	change("/after")
	b.Start(leader) // the only one with a fast disk
	b.WaitReady()
	change("/again")
	h.check()
	b.SameState(c)
}

// TestLeaderStaysThroughStalls: fsyncs of 2 s delay changes, and depose nobody.
func TestLeaderStaysThroughStalls(t *testing.T) {
	faults.Duration(t)
	// The lease is well below a stall, and above the hiccups of a busy machine.
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3, NameNodeFlags: []string{"-heartbeat-timeout", "1500ms", "-election-timeout", "1500ms"}})
	h := record(t, b, faults.Random(t), "stalls")
	leader, before := b.LeaderAmong(b.NameNodes()...), highestTerm(t, b)
	for _, stalled := range [][]string{b.Others(leader), {leader}, b.NameNodes()} {
		syncs := b.SlowSyncs(2*time.Second, stalled...)
		b.WaitUntil("each has stalled", syncs.AllDelayed)
		syncs.Stop()
		h.goOn()
		if now := highestTerm(t, b); now != before {
			t.Fatalf("a stall of %v deposed %s: term %d became %d", stalled, leader, before, now)
		}
	}
	h.check()
	b.SameState(b.Client())
}
