//go:build linux

package faults

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/faults"
)

// replayed is how many changes are to be in the log that is replayed.
const replayed = 400

// TestReplay: a NameNode that starts from the log alone, or from either snapshot
// and the log behind it, has the state of those that never stopped.
func TestReplay(t *testing.T) {
	length := faults.Duration(t)
	b := faults.New(t, faults.Options{
		NameNodes: 3, DataNodes: 3,
		NameNodeFlags: []string{"-snapshot-threshold", "60", "-snapshot-interval", "1s", "-trailing-logs", "10000000"},
	})
	c := b.Client()
	l := newLedger(t, b)
	work := newLoad(t, c, l, faults.Random(t), "replay", 6, 2*chunkSize)
	work.start(t.Context())
	end := time.Now().Add(length / 4)
	b.WaitUntil("there is something to replay", func() bool { return l.count() >= replayed })
	time.Sleep(max(0, time.Until(end))) // a longer run has a longer log
	work.quit()
	l.check(t, readBack(t, c, "/"))
	b.SameState(c)
	follower := b.Others(b.LeaderAmong(b.NameNodes()...))[0]
	for _, from := range []struct {
		what string
		lose func(snapshots []string) []string // the newest last
	}{
		{"the newest snapshot and the log", func([]string) []string { return nil }},
		{"an older snapshot and the log", func(all []string) []string { return all[len(all)-1:] }},
		{"the log alone", func(all []string) []string { return all }},
	} {
		b.Kill(follower)
		snapshots := snapshotsOf(t, b, follower)
		if len(snapshots) < 2 {
			t.Fatalf("the run is void: %s has the snapshots %v", follower, snapshots)
		}
		for _, dir := range from.lose(snapshots) {
			if err := os.RemoveAll(dir); err != nil {
				t.Fatal(err)
			}
		}
		for _, document := range faults.StateDocuments() {
			if err := os.Remove(filepath.Join(b.Dir(follower), document)); err != nil {
				t.Fatal(err)
			}
		}
		b.Start(follower)
		b.WaitReady()
		t.Log("from " + from.what)
		b.SameState(c)
		if t.Failed() {
			return
		}
		// So that there are two again, by indexes in their names.
		b.WaitUntil("there is another snapshot", func() bool {
			b.SameState(c)
			return len(snapshotsOf(t, b, follower)) >= 2
		})
	}
}

// snapshotsOf returns the snapshots of a NameNode, the newest last.
func snapshotsOf(t *testing.T, b *faults.Bed, id string) []string {
	t.Helper()
	metas, err := filepath.Glob(filepath.Join(b.Dir(id), "raft", "snapshots", "*", "meta.json"))
	if err != nil {
		t.Fatal(err)
	}
	var dirs []string
	for _, meta := range metas {
		if dir := filepath.Dir(meta); filepath.Ext(dir) != ".tmp" {
			dirs = append(dirs, dir)
		}
	}
	slices.SortFunc(dirs, func(x, y string) int { return int(snapshotIndex(t, x)) - int(snapshotIndex(t, y)) })
	return dirs
}

func snapshotIndex(t *testing.T, dir string) (index uint64) {
	t.Helper()
	var meta struct{ Index uint64 }
	data, err := os.ReadFile(filepath.Join(dir, "meta.json"))
	if os.IsNotExist(err) {
		return 0 // the oldest, which a running NameNode has just removed
	}
	if err == nil {
		err = json.Unmarshal(data, &meta)
	}
	if err != nil {
		t.Fatal(err)
	}
	return meta.Index
}
