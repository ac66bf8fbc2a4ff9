package raftdir

import (
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func openDir(t *testing.T, c Config) *Dir {
	t.Helper()
	c.Path, c.Timeout, c.Logger = t.TempDir(), virtual.Timeout, hclog.NewNullLogger()
	c.Report, c.Check = func(err error) { t.Error(err) }, func() error { return nil }
	d, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { d.Close() })
	return d
}

func storeSnapshot(t *testing.T, d *Dir, index uint64, content []byte) (id string) {
	t.Helper()
	_, transport := raft.NewInmemTransport("")
	sink, err := d.Snapshots.Create(1, index, 1, raft.Configuration{}, 1, transport)
	if err != nil {
		t.Fatal(err)
	}
	_, err = sink.Write(content)
	if err := errors.Join(err, sink.Close()); err != nil {
		t.Fatal(err)
	}
	return sink.ID()
}

func TestLongRangesAreDeletedExactly(t *testing.T) {
	const n = 5 * deleteBatch
	s := newStore(t, func(err error) { t.Error(err) })
	if err := errors.Join(s.StoreLogs(entriesUpTo(n)), s.DeleteRange(1, 2*deleteBatch+1)); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, s, 2*deleteBatch+2, n)
	if err := s.DeleteRange(n-deleteBatch-4, n); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, s, 2*deleteBatch+2, n-deleteBatch-5)
	if err := s.DeleteRange(0, 2*n); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, s, 0, 0)
}

func TestLogIsKeptSinceThePreviousSnapshot(t *testing.T) {
	d := openDir(t, Config{KeepLog: true})
	if err := d.Log.StoreLogs(entriesUpTo(100)); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ snapshot, from, to, first, last uint64 }{
		{20, 1, 10, 11, 100}, // there is no previous one
		{50, 11, 45, 21, 100},
		{80, 21, 75, 51, 100},
		{0, 51, 75, 51, 100},
		{0, 90, 100, 51, 89}, // a conflict with the leader
	} {
		if step.snapshot > 0 {
			storeSnapshot(t, d, step.snapshot, []byte("state"))
		}
		if err := d.Log.DeleteRange(step.from, step.to); err != nil {
			t.Fatal(err)
		}
		wantEntries(t, d.Log, step.first, step.last)
	}
	if s := d.Stats(); s.LogBytes != 100*(entryHeader+2) || s.SnapshotBytes != 15 || s.SyncLongest == 0 {
		t.Errorf("%+v", s)
	}
}

// TestSnapshotIsVerifiedOnceAhead, with signs of progress; later damage is found as it is read.
func TestSnapshotIsVerifiedOnceAhead(t *testing.T) {
	moved := 0
	d := openDir(t, Config{Moved: func() { moved++ }})
	content := bytes.Repeat([]byte("x"), 10*verifyBuffer)
	id := storeSnapshot(t, d, 5, content)
	read := func() ([]byte, error) {
		moved = 0
		_, r, err := d.Snapshots.Open(id)
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		return io.ReadAll(r)
	}
	if got, err := read(); err != nil || !bytes.Equal(got, content) || moved < 10 {
		t.Errorf("first: %d bytes, %d signs of progress, %v", len(got), moved, err)
	}
	if got, err := read(); err != nil || !bytes.Equal(got, content) || moved > 0 {
		t.Errorf("second: %d bytes, %d signs of progress, %v", len(got), moved, err)
	}
	overwrite(t, filepath.Join(d.path, snapshotsName, id, snapshotState), 3, []byte("y"))
	got, err := read()
	if wantCode(t, err, dfs.Corrupt); len(got) == len(content) {
		t.Error("a damaged snapshot was handed out whole")
	}
	_, _, err = d.Snapshots.Open(id)
	wantCode(t, err, dfs.Corrupt)
}

func TestSyncTimes(t *testing.T) {
	var s stats
	now := time.Now()
	want := func(median, longest time.Duration) {
		t.Helper()
		if m, l := s.syncTimes(now); m != median || l != longest {
			t.Errorf("median %d, longest %d; want %d, %d", m, l, median, longest)
		}
	}
	want(0, 0)
	s.recordSync(now, 2000)
	now = now.Add(syncWindow / 2)
	for range 100 {
		s.recordSync(now, 1)
	}
	want(1, 2000)
	for range recentSyncs/2 + 1 {
		s.recordSync(now, 100)
	}
	want(100, 2000)
	now = now.Add(syncWindow)
	want(100, 100)
	now = now.Add(time.Second)
	want(0, 0)
}
