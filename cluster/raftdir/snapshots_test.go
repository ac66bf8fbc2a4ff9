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
