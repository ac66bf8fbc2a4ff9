//go:build linux

package faults

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

const (
	pausedNames = 3000    // directories, so that a snapshot has some length
	pausedLink  = 2 << 20 // bits a second, so that it takes seconds
)

// TestPausedSender lets a follower miss more than the log keeps, and stops one of
// the three NameNodes at some moment of the snapshot that the follower is sent.
// The other two go on, for as long as that one does nothing.
func TestPausedSender(t *testing.T) {
	faults.Duration(t)
	b := faults.New(t, faults.Options{NameNodes: 3, Network: faults.Namespaces, NameNodeFlags: quickSnapshots})
	c := b.Client()
	makeMany(t, c, pausedNames)
	if t.Failed() {
		return
	}
	l := newLedger(t, b)
	work := newLoad(t, c, l, faults.Random(t), "paused", 8, 0)
	work.step = (*worker).makeAndRemove
	work.start(t.Context())
	var late string
	received := func() int64 {
		found, err := filepath.Glob(filepath.Join(b.Dir(late), "raft", "incoming-*.tmp"))
		if err != nil || len(found) == 0 {
			return -1
		}
		info, err := os.Stat(found[0])
		if err != nil {
			return -1 // just now
		}
		return info.Size()
	}
	before := uint64(0)
	newest := func() (index uint64) {
		for _, dir := range snapshotsOf(t, b, late) {
			index = max(index, snapshotIndex(t, dir))
		}
		return index
	}
	for _, round := range []struct {
		moment string
		reach  func() bool
		who    func(sender, receiver, third string) string
	}{
		{"it has begun", func() bool { return received() >= 0 }, func(sender, _, _ string) string { return sender }},
		{"some of it has come", func() bool { return received() > 64<<10 }, func(sender, _, _ string) string { return sender }},
		{"it is being installed", func() bool { return newest() > before }, func(sender, _, _ string) string { return sender }},
		{"some of it has come", func() bool { return received() > 64<<10 }, func(_, receiver, _ string) string { return receiver }},
		{"some of it has come", func() bool { return received() > 64<<10 }, func(_, _, third string) string { return third }},
	} {
		sender := b.LeaderAmong(b.NameNodes()...)
		late = b.Others(sender)[0]
		third := b.Others(sender, late)[0]
		b.Kill(late)
		before = newest()
		l.waitForMore(300, "the log has gone on")
		if _, err := admin.New(c).Snapshot(t.Context(), b.URL(sender), 0); err != nil {
			t.Fatal(err)
		}
		b.Limit(sender, pausedLink)
		b.Limit(third, pausedLink) // it may have been elected meanwhile
		b.Start(late)
		b.WaitUntil("the snapshot is on its way: "+round.moment, round.reach)
		b.Unlimit(third)
		paused := round.who(sender, late, third)
		b.Pause(paused)
		began := time.Now()
		l.waitForMore(50, "the other two go on")
		t.Logf("%s, which %s, was stopped when %s: the others had made 50 changes after %s", paused, role(paused, sender, late), round.moment, time.Since(began).Round(time.Millisecond))
		b.Continue(paused)
		b.Unlimit(sender)
		b.WaitReady()
	}
	work.quit()
	l.checkRejections(t)
	b.SameState(c)
	for _, id := range b.NameNodes() {
		b.WaitUntil("nothing of a snapshot is left", func() bool {
			left, err := filepath.Glob(filepath.Join(b.Dir(id), "raft", "incoming-*.tmp"))
			return err == nil && len(left) == 0
		})
	}
}

func role(id, sender, receiver string) string {
	switch id {
	case sender:
		return "sent it"
	case receiver:
		return "received it"
	}
	return "had no part in it"
}
