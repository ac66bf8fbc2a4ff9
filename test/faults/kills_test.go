//go:build linux

package faults

import (
	"context"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// quickSnapshots makes a test see snapshots and followers that need one. An entry
// carries the commands of all who wait, so there are fewer entries than changes.
var quickSnapshots = []string{"-snapshot-threshold", "40", "-snapshot-interval", "2s", "-trailing-logs", "40"}

// TestLeaderKills kills the leader again and again while a client makes a
// directory every 50 ms and others do all that clients do. -kills says
// how often. No change may be refused, be missing or happen twice.
func TestLeaderKills(t *testing.T) {
	faults.Duration(t)
	kills := *killsFlag
	random := faults.Random(t)
	b := faults.New(t, faults.Options{NameNodes: 3, DataNodes: 3, NameNodeFlags: quickSnapshots})
	c := b.Client()
	l := newLedger(t, b)
	ticking := newLoad(t, c, l, random, "ticks", 1, 0)
	ticking.step = (*worker).tickMkdir
	working := newLoad(t, c, l, random, "kills", 2, 2*chunkSize)
	ticking.start(t.Context())
	working.start(t.Context())
	var moments []time.Time
	for range kills {
		leader := b.Leader()
		moments = append(moments, time.Now())
		b.Kill(leader)
		b.Leader()
		b.Start(leader)
		b.WaitReady()
		l.waitForMore(20, "changes are acknowledged again")
	}
	ticking.quit()
	working.quit()
	l.check(t, readBack(t, c, "/"))
	for _, r := range l.refused {
		t.Errorf("the client should have retried: %v: %v", r.change, r.err)
	}
	gaps := l.gaps(moments)
	t.Logf("%d kills, %d changes, gap without an acknowledgement: median %s, 99 of 100 within %s, longest %s", kills,
		l.count(), quantile(gaps, 0.5), quantile(gaps, 0.99), quantile(gaps, 1))
}

// quantile returns how long the shortest of the durations last, as a share of
// all, rounded to milliseconds.
func quantile(durations []time.Duration, share float64) time.Duration {
	sorted := slices.Sorted(slices.Values(durations))
	return sorted[max(0, int(math.Ceil(share*float64(len(sorted))))-1)].Round(time.Millisecond)
}

// tickMkdir makes a directory every 50 ms. Not with its parents: then one that
// was made twice is an error.
func (w *worker) tickMkdir(ctx context.Context) {
	time.Sleep(50 * time.Millisecond)
	path := w.fresh("d")
	result := w.l.try(change{path: directory}, nil)
	result(ctx, w.c.Mkdir(ctx, path))
}
