//go:build linux

package faults

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// TestFullNameNode fills the disk of the leader under load, then of a follower,
// then of all: with one, everything goes on elsewhere; with all, changes are
// refused plainly, and reading goes on; with room again, all catch up.
func TestFullNameNode(t *testing.T) {
	faults.Duration(t)
	rounds := faults.Rounds(1)
	b := faults.New(t, faults.Options{
		NameNodes: 3, NameNodeDisk: faults.Disk{Kind: faults.Ext4, Size: (96 + 4*int64(rounds)) << 20}, // the state grows with each round
		NameNodeFlags: []string{"-snapshot-threshold", "100", "-snapshot-interval", "1s"},
	})
	c := b.Client()
	l := newLedger(t, b)
	work := newLoad(t, c, l, faults.Random(t), "room", 8, 0)
	work.step = (*worker).makeAndRemove
	work.start(t.Context())
	l.waitForMore(200, "there is a load")
	for range rounds {
		leader := b.LeaderAmong(b.NameNodes()...)
		empty := b.Fill(leader)
		filled := time.Now()
		b.WaitUntil("another leads", func() bool { return b.Leader() != leader })
		l.waitForMore(1000, "the others go on")
		t.Logf("the others went on %s after the disk of %s was full", time.Since(filled).Round(time.Millisecond), leader)
		empty()
		l.waitForMore(200, "all go on")

		follower := b.Others(b.LeaderAmong(b.NameNodes()...))[0]
		empty = b.Fill(follower)
		l.waitForMore(1000, "a full follower holds up nobody")
		empty()
		mustRun(t, b)
	}
	work.quit()
	l.checkAll(t, c)
	b.SameState(c)
	fullEverywhere(t, b, work)
	l.check(t, readBack(t, c, "/"))
	b.SameState(c)
	for _, id := range b.NameNodes() {
		b.WaitUntil("nothing is left of the snapshots that failed on "+id, func() bool {
			left, err := filepath.Glob(filepath.Join(b.Dir(id), "raft", "snapshots", "*.tmp"))
			return err == nil && len(left) == 0
		})
	}
}

// fullEverywhere fills the disks of all NameNodes, one after the other.
func fullEverywhere(t *testing.T, b *faults.Bed, work *load) {
	t.Helper()
	c, l, w := b.Client(), work.workers[0].l, work.workers[0]
	var empty []func()
	for _, id := range b.NameNodes() {
		empty = append(empty, b.Fill(id))
	}
	mkdir := func() error {
		ctx, cancel := context.WithTimeout(t.Context(), askTimeout)
		defer cancel()
		path := w.fresh("d")
		result := l.try(change{path: directory}, nil)
		err := c.Mkdir(ctx, path)
		result(t.Context(), err)
		return err
	}
	b.WaitUntil("changes are refused for want of room", func() bool { return dfs.CodeOf(mkdir()) == dfs.NoSpace })
	for _, r := range l.refused {
		switch dfs.CodeOf(r.err) {
		case dfs.NoSpace, dfs.Unavailable, dfs.UnknownOutcome, dfs.Timeout, dfs.NotLeader:
		default:
			t.Errorf("refused with %s: %v", dfs.CodeOf(r.err), r.err)
		}
	}
	l.refused = nil // those
	if _, err := c.Stat(t.Context(), loadDir); err != nil {
		t.Errorf("a read while all disks are full: %v", err)
	}
	mustRun(t, b)
	for _, undo := range empty {
		undo()
	}
	b.WaitUntil("there is room again", func() bool { return mkdir() == nil })
	l.refused = nil // those that came before there was
}

// mustRun fails the test when a NameNode has ended by itself.
func mustRun(t *testing.T, b *faults.Bed) {
	t.Helper()
	for _, id := range b.NameNodes() {
		if !b.Running(id) {
			t.Fatalf("%s has ended by itself", id)
		}
	}
}
