package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestSnapshotDue(t *testing.T) {
	const gib = 1 << 30
	for name, c := range map[string]struct {
		backlog
		threshold uint64
		want      bool
	}{
		"little log":                     {backlog{entries: 100, bytes: 10_000, snapshotSize: 1000}, 0, false},
		"a small state":                  {backlog{entries: minSnapshotEntries, bytes: 1 << 20, snapshotSize: 1000}, 0, true},
		"few large entries":              {backlog{entries: 300, bytes: minSnapshotBytes, snapshotSize: 1000}, 0, true},
		"few slow entries":               {backlog{entries: 20, bytes: 5000, replay: 7 * time.Second, snapshotSize: gib, snapshotTime: time.Second}, 0, true},
		"a little time":                  {backlog{entries: 20, bytes: 5000, replay: time.Second / 2, snapshotSize: gib, snapshotTime: time.Millisecond}, 0, false},
		"a large state":                  {backlog{entries: 1e6, bytes: gib, replay: 29 * time.Second, snapshotSize: 5 * gib, snapshotTime: 30 * time.Second}, 0, false},
		"a log that costs as much":       {backlog{entries: 1e6, bytes: 1 << 20, replay: 31 * time.Second, snapshotSize: 5 * gib, snapshotTime: 30 * time.Second}, 0, true},
		"a log that is as large":         {backlog{entries: 1e6, bytes: 5 * gib, replay: time.Second, snapshotSize: 5 * gib, snapshotTime: 30 * time.Second}, 0, true},
		"a threshold ignores the state":  {backlog{entries: 40, bytes: 1000, snapshotSize: 5 * gib}, 40, true},
		"a threshold ignores the length": {backlog{entries: 1e5, bytes: gib}, 1e6, false},
	} {
		if got := c.due(c.threshold); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// TestBacklogSurvivesARestart, or a member that restarts often would never take a snapshot.
func TestBacklogSurvivesARestart(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newGroup(t, 1)[0]
		applyMany(t, n, strings.Repeat("a", 1000), 10)
		snapshot(t, n)
		size := n.Disk().SnapshotBytes
		applyMany(t, n, strings.Repeat("b", 1000), 3)
		for range 2 {
			if b := n.backlog(); size < 10_000 || b.snapshotSize != size || b.bytes < 3000 || b.bytes > 4000 {
				t.Errorf("%+v after a snapshot of %d bytes", b, size)
			}
			n.stop()
			leaderOf(t, n.start())
		}
	})
}

func TestAFewSlowEntriesBringASnapshot(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newGroup(t, 1)[0]
		applyMany(t, n, strings.Repeat("a", 1000), 10)
		snapshot(t, n)
		first := n.backlog().after
		applyMany(t, n, "quick", 3)
		time.Sleep(3 * time.Minute)
		if b := n.backlog(); b.after != first {
			t.Fatalf("three quick entries have brought a snapshot: %+v", b)
		}
		n.applyTime.Store(int64(time.Second))
		applyMany(t, n, "slow", 3)
		virtual.Eventually(t, "there is another snapshot", func() bool { return n.backlog().after > first })
	})
}

func TestSnapshotIsTakenWhenDue(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newGroup(t, 1, compact)[0]
		applyMany(t, n, "a", 20)
		virtual.Eventually(t, "there is a snapshot", func() bool { return n.backlog().after > 16 })
	})
}
