package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestRestartFromJournal: a member whose store could not be closed in good order
// goes on from its journal.
func TestRestartFromJournal(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		compact(&n.cfg)
		n.start()
		for round := range 3 {
			leaderOf(t, n)
			applyMany(t, n, fmt.Sprintf("round%d-", round), 10)
			if round == 1 {
				snapshot(t, n)
			}
			applyMany(t, n, fmt.Sprintf("more%d-", round), 3)
			want := n.machine.entries()
			n.dir.StopWriting() // so nothing is carried at the end
			n.stop()
			n.start()
			leaderOf(t, n)
			awaitEntry(t, n, fmt.Sprintf("more%d-2", round))
			if got := n.machine.entries(); !slices.Equal(got, want) {
				t.Fatalf("it holds %q instead of %q", got, want)
			}
		}
	})
}

// compact makes a member forget log entries soon.
func compact(c *Config) { c.SnapshotThreshold, c.TrailingLogs = 4, 4 }

func applyMany(t *testing.T, n *node, prefix string, count int) {
	t.Helper()
	ctx := testContext(t)
	for i := range count {
		if _, err := n.Apply(ctx, fmt.Appendf(nil, "%s%d", prefix, i)); err != nil {
			t.Fatal(err)
		}
	}
}

func snapshot(t *testing.T, n *node) uint64 {
	t.Helper()
	ctx := testContext(t)
	time.Sleep(time.Millisecond) // raft names snapshots by it
	index, err := n.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return index
}

func firstIndex(t *testing.T, n *node) uint64 {
	t.Helper()
	first, err := n.dir.Store.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	return first
}

func TestRestartFromCompactedLog(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		compact(&n.cfg)
		n.start()
		leaderOf(t, n)
		applyMany(t, n, "a", 20)
		index := snapshot(t, n)
		if index < 20 || firstIndex(t, n) < 10 {
			t.Fatalf("snapshot at %d, log from %d", index, firstIndex(t, n))
		}
		if again := snapshot(t, n); again < index {
			t.Errorf("a second snapshot went from %d to %d", index, again)
		}
		applyMany(t, n, "b", 3)
		want := n.machine.entries()
		for range 2 {
			n.stop()
			n.start()
			leaderOf(t, n)
			if got := n.machine.entries(); !slices.Equal(got, want) {
				t.Fatalf("after a restart it holds %q instead of %q", got, want)
			}
		}
		if again := snapshot(t, n); again < index {
			t.Errorf("the snapshot after a restart is at %d, the one before at %d", again, index)
		}
	})
}

func TestSnapshotOfNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newPeers(t, 3)
		nodes[0].start()
		if index := snapshot(t, nodes[0]); index != 0 {
			t.Errorf("an empty member has a snapshot at %d", index)
		}
	})
}

func TestFollowerCatchesUpBySnapshot(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, compact)
		leader := leaderOf(t, nodes...)
		late := others(nodes, leader)[0]
		late.stop()
		applyMany(t, leader, "a", 30)
		for _, n := range others(nodes, late) {
			awaitEntry(t, n, "a29")
			snapshot(t, n)
		}
		if firstIndex(t, leader) < 10 {
			t.Fatal("the leader could still send the entries: this test shows nothing")
		}
		late.start()
		awaitEntry(t, late, "a29")
		if got := late.machine.entries(); len(got) != 30 {
			t.Errorf("it holds %q", got)
		}
		// It can lead from what it was given, and keep it.
		applyMany(t, leaderOf(t, nodes...), "b", 1)
		awaitEntry(t, late, "b0")
		want := late.machine.entries()
		late.stop()
		late.start()
		awaitEntry(t, late, "b0")
		if got := late.machine.entries(); !slices.Equal(got, want) {
			t.Errorf("after a restart it holds %q", got)
		}
		makeLeader(t, nodes, late)
		apply(t, nodes, "c")
		for _, n := range nodes {
			awaitEntry(t, n, "c")
			if !slices.Equal(n.machine.entries(), late.machine.entries()) {
				t.Errorf("%s holds %q", n.cfg.ID, n.machine.entries())
			}
		}
	})
}

// TestSnapshotReplacesDivergentLog gives a follower entries that were never
// committed, beyond the end of the snapshot that it will get.
func TestSnapshotReplacesDivergentLog(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		t.Run(fmt.Sprintf("restart=%v", restart), func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				nodes := newGroup(t, 3, compact)
				leader, next, lost, last, term := leftBehind(t, nodes)
				appendOffline(t, lost, last, term, 100)
				goOn(t, leader, next)
				for _, n := range []*node{leader, next} {
					snapshot(t, n)
				}
				lost.start()
				awaitEntry(t, lost, "b29")
				if restart {
					lost.stop()
					time.Sleep(time.Second)
					lost.start()
				}
				// The leader may know of more commits by now than it had entries to send.
				applyMany(t, leaderOf(t, nodes...), "c", 10)
				awaitEntry(t, lost, "c9")
				if got, want := lost.machine.entries(), next.machine.entries(); !slices.Equal(got, want) {
					t.Errorf("it holds %q instead of %q", got, want)
				}
				if got := lost.raft.LastIndex(); got > next.raft.LastIndex() {
					t.Errorf("its log reaches to %d, that of the leader to %d", got, next.raft.LastIndex())
				}
			})
		})
	}
}

// leftBehind stops a follower that holds all, and says where its log ends.
func leftBehind(t *testing.T, nodes []*node) (leader, next, lost *node, last, term uint64) {
	t.Helper()
	leader = leaderOf(t, nodes...)
	applyMany(t, leader, "a", 3)
	lost = others(nodes, leader)[0]
	next = others(others(nodes, leader), lost)[0]
	awaitEntry(t, lost, "a2")
	virtual.Eventually(t, "the follower holds all", func() bool { return lost.raft.LastIndex() == leader.raft.LastIndex() })
	last, term = lost.raft.LastIndex(), lost.Term()
	lost.stop()
	return leader, next, lost, last, term
}

// goOn has the next one lead and write what the leader of before then holds.
func goOn(t *testing.T, leader, next *node) {
	t.Helper()
	makeLeader(t, []*node{leader}, next)
	applyMany(t, next, "b", 30)
	awaitEntry(t, leader, "b29")
}

// appendOffline writes entries as a leader of term would have, had it not lost
// its followers.
func appendOffline(t *testing.T, n *node, last, term uint64, count int) {
	t.Helper()
	n.editStore(func(s *raftdir.Store) error {
		for i := range count {
			entry := &raft.Log{Index: last + 1 + uint64(i), Term: term, Type: raft.LogCommand, Data: fmt.Appendf(nil, "lost%d", i)}
			if err := s.StoreLog(entry); err != nil {
				return err
			}
		}
		return nil
	})
}

// TestDamagedSnapshotFallsBack damages the newest snapshot: the one before it
// and the log behind that one hold everything.
func TestDamagedSnapshotFallsBack(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		n.cfg.SnapshotThreshold, n.cfg.TrailingLogs = 100, 100
		n.start()
		leaderOf(t, n)
		for _, prefix := range []string{"a", "b", "c"} {
			applyMany(t, n, prefix, 10)
			if prefix != "c" {
				snapshot(t, n)
			}
		}
		want := n.machine.entries()
		n.stop()
		states := n.snapshotStates(2)
		overwrite(t, states[1], 3, []byte{'#'})
		n.start()
		leaderOf(t, n)
		if got := n.machine.entries(); !slices.Equal(got, want) {
			t.Errorf("it holds %q", got)
		}
		n.stop()
		overwrite(t, states[0], 3, []byte{'#'})
		n.wantCorrupt()
	})
}

// Raft panics when the log does not go back to the snapshot.
func TestCompactedLogWithoutSnapshotIsRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1")
		compact(&n.cfg)
		n.start()
		leaderOf(t, n)
		applyMany(t, n, "a", 20)
		snapshot(t, n)
		n.stop()
		if err := os.RemoveAll(filepath.Join(n.cfg.Dir, "snapshots")); err != nil {
			t.Fatal(err)
		}
		n.wantCorrupt("log not found")
	})
}

func TestDamagedLogIsRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1").start()
		leaderOf(t, n)
		applyMany(t, n, "marker", 3)
		n.stop()
		path := filepath.Join(n.cfg.Dir, storeName)
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		// bbolt may still hold older copies of the page; damage all of them.
		overwrite(t, path, 0, bytes.ReplaceAll(data, []byte("marker1"), []byte("Marker1")))
		n.wantCorrupt()
		select {
		case err := <-n.fatal:
			t.Errorf("a failure to open was also reported as fatal: %v", err)
		default:
		}
	})
}

func TestFailingRestoreIsFatal(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3, compact)
		leader := leaderOf(t, nodes...)
		late := others(nodes, leader)[0]
		late.stop()
		applyMany(t, leader, "a", 30)
		snapshot(t, leader)
		late.start()
		late.machine.mu.Lock()
		late.machine.fail = true
		late.machine.mu.Unlock()
		wantCode(t, awaitFatal(t, late), dfs.Corrupt)
		apply(t, others(nodes, late), "b")
		if _, err := late.Apply(context.Background(), nil); err == nil {
			t.Error("it goes on after a failing restore")
		}
	})
}
