package raftdir

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"
)

// failingStore makes sinks that end with ENOSPC, after they have done what before says.
type failingStore struct {
	raft.SnapshotStore
	before func(raft.SnapshotSink) error
}

func (s failingStore) Create(version raft.SnapshotVersion, index, term uint64, c raft.Configuration, at uint64, trans raft.Transport) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, c, at, trans)
	return failingSink{sink, s.before}, err
}

type failingSink struct {
	raft.SnapshotSink
	before func(raft.SnapshotSink) error
}

func (s failingSink) Close() error  { return errors.Join(s.before(s.SnapshotSink), syscall.ENOSPC) }
func (s failingSink) Cancel() error { return s.Close() }

// TestFailedSnapshotGivesBackItsRoom: also while raft still has its file open.
func TestFailedSnapshotGivesBackItsRoom(t *testing.T) {
	const size = 64 << 10
	nothing := func(raft.SnapshotSink) error { return nil }
	for _, c := range []struct {
		name        string
		end, before func(raft.SnapshotSink) error
		kept        int // snapshots
	}{
		{"cancelled, and raft leaves it", raft.SnapshotSink.Cancel, nothing, 0},
		{"closed, and raft leaves it", raft.SnapshotSink.Close, nothing, 0},
		{"closed, and raft removes it", raft.SnapshotSink.Close, raft.SnapshotSink.Cancel, 0},
		{"whole, and what follows fails", raft.SnapshotSink.Close, raft.SnapshotSink.Close, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			dir := t.TempDir()
			store, err := raft.NewFileSnapshotStore(dir, retainedSnapshots, io.Discard)
			must(err)
			_, trans := raft.NewInmemTransport("")
			sink, err := Snapshots{SnapshotStore: failingStore{store, c.before}, dir: dir}.Create(1, 7, 2, raft.Configuration{}, 1, trans)
			must(err)
			state, err := os.Open(filepath.Join(dir, snapshotsName, sink.ID()+snapshotTmp, snapshotState))
			must(err)
			defer state.Close()
			_, err = sink.Write(make([]byte, size))
			must(err)

			for range 2 { // raft ends a sink again
				if err := c.end(sink); !errors.Is(err, syscall.ENOSPC) {
					t.Errorf("it ends with %v, want the failure", err)
				}
			}
			entries, err := os.ReadDir(filepath.Join(dir, snapshotsName))
			must(err)
			info, err := state.Stat()
			must(err)
			if len(entries) != c.kept || info.Size() != int64(c.kept*size) {
				t.Errorf("%d snapshots and %d bytes are left, want %d and %d", len(entries), info.Size(), c.kept, c.kept*size)
			}
		})
	}
}

// crampedStore fails as raft's does when there is room for a directory and none for a file in it.
type crampedStore struct {
	raft.SnapshotStore
	meta string
}

func (s crampedStore) Create(raft.SnapshotVersion, uint64, uint64, raft.Configuration, uint64, raft.Transport) (raft.SnapshotSink, error) {
	return nil, &os.PathError{Op: "write", Path: s.meta, Err: syscall.ENOSPC}
}

func TestSnapshotThatCannotBeginLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	failed, other := filepath.Join(dir, snapshotsName, "2-7-2.tmp"), filepath.Join(dir, snapshotsName, "2-7-1.tmp")
	if err := errors.Join(os.MkdirAll(failed, 0o700), os.MkdirAll(other, 0o700)); err != nil {
		t.Fatal(err)
	}
	store := crampedStore{meta: filepath.Join(failed, snapshotMeta)}
	if _, err := (Snapshots{SnapshotStore: store, dir: dir}).Create(1, 7, 2, raft.Configuration{}, 1, nil); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("it fails with %v", err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, snapshotsName, "*")); err != nil || len(left) != 1 || left[0] != other {
		t.Errorf("%v is left (%v), want only %s", left, err, other)
	}
}
