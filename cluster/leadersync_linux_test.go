package cluster

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// unplugJournal puts /dev/null in the place of the open journal of n: from now on
// writes never reach the disk, and fdatasync fails.
func unplugJournal(t *testing.T, n *node) {
	t.Helper()
	journal, err := os.Stat(filepath.Join(n.cfg.Dir, journalName))
	if err != nil {
		t.Fatal(err)
	}
	null, err := os.OpenFile(os.DevNull, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range open {
		info, err := os.Stat(filepath.Join("/proc/self/fd", entry.Name()))
		if err != nil || !os.SameFile(info, journal) {
			continue
		}
		fd, err := strconv.Atoi(entry.Name())
		if err == nil {
			err = unix.Dup3(int(null.Fd()), fd, unix.O_CLOEXEC)
		}
		if err != nil {
			t.Fatal(err)
		}
		return
	}
	t.Fatal("the journal is not open")
}

// TestLeaderLosesWhatItHasReplicated: an entry reaches one follower and never the leader's
// disk. The failed fsync ends the leader, which comes back without the entry and elects the
// lagging follower. That is safe only because nobody has committed the entry.
func TestLeaderLosesWhatItHasReplicated(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		h := newHeldLeader(t, 3)
		old, ahead, lagging := h.leader, h.followers[0], h.followers[1]
		lagging.stop()
		h.hold()
		unplugJournal(t, old)
		applied := h.begin(h.apply)
		h.awaitReplicated(ahead)
		h.wantNoCommit()
		h.release()
		if err := awaitFatal(t, old); !strings.Contains(err.Error(), "the disk failed") {
			t.Errorf("the leader ends with: %v", err)
		}
		wantCode(t, <-applied, dfs.UnknownOutcome)
		h.wantNoCommit()
		old.stop()
		ahead.stop()

		rest := []*node{lagging.start(), old.start()}
		if last := old.raft.LastIndex(); last != h.before {
			t.Fatalf("the run is void: the old leader's log ends with %d instead of %d", last, h.before)
		}
		apply(t, rest, "after")
		ahead.start()
		for _, n := range h.nodes {
			awaitEntry(t, n, "after")
			if got := slices.Compact(n.machine.entries()); !slices.Equal(got, []string{"before", "after"}) {
				t.Errorf("%s has applied %q", n.cfg.ID, got)
			}
		}
	})
}
