package metadir

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/snapshot"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
)

// fullSink is a raft.SnapshotSink on a disk that is full.
type fullSink struct {
	freeSpace int
	cancelled bool
}

var errFull = errors.New("no space left")

func (s *fullSink) Write(p []byte) (int, error) {
	if s.freeSpace -= len(p); s.freeSpace < 0 {
		return 0, errFull
	}
	return len(p), nil
}

func (*fullSink) ID() string   { return "1" }
func (*fullSink) Close() error { return nil }
func (s *fullSink) Cancel() error {
	s.cancelled = true
	return nil
}

// TestFailedSnapshotLeavesNothing: what was spooled for a snapshot that came to
// nothing does not stay, to fill the disk even more.
func TestFailedSnapshotLeavesNothing(t *testing.T) {
	source := machineWith(t, "/directory")
	for _, room := range []int{0, 1000, 3000} {
		dir := t.TempDir()
		frozen := &frozenState{state: source.Freeze(), dir: dir, check: func() error { return nil }}
		sink := &fullSink{freeSpace: room}
		if err := frozen.Persist(sink); !errors.Is(err, errFull) || !sink.cancelled {
			t.Fatalf("room for %d bytes: %v; cancelled: %v", room, err, sink.cancelled)
		}
		left, err := os.ReadDir(dir)
		if err != nil || len(left) > 0 {
			t.Errorf("room for %d bytes: %v, %v are left", room, err, left)
		}
	}
}

// TestSnapshotOfALaterVersion: nobody goes on from an older snapshot when the
// newest one was written by a later version.
func TestSnapshotOfALaterVersion(t *testing.T) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, name := range []string{snapshot.Files, snapshot.Nodes} {
		text := `{"format":99,"needs":"99.9",` + strings.Repeat(" ", 300)
		err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o644, Size: int64(len(text))})
		if err == nil {
			_, err = w.Write([]byte(text))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		what  string
		bytes []byte
		ends  bool
	}{{"of a later version", archive.Bytes(), true}, {"cut off", archive.Bytes()[:520], false}} {
		var reason error
		s := &StateMachine{Machine: fsm.New(func(err error) { reason = err })}
		err := s.Restore(io.NopCloser(bytes.NewReader(test.bytes)))
		if err == nil || (reason != nil) != test.ends || (s.Halted() != nil) != test.ends {
			t.Errorf("%s: %v, ends with %v", test.what, err, reason)
		}
		if reason != nil && !strings.Contains(reason.Error(), "needs version 99.9") {
			t.Errorf("%s: it does not name the version: %v", test.what, reason)
		}
	}
}

// readFunc is an io.Reader.
type readFunc func([]byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }

// The stall watchdog sees progress for each inode that is validated after the last read.
func TestValidationIsProgress(t *testing.T) {
	const inodes = 2 // a directory and a file
	var archive bytes.Buffer
	if err := machineWith(t, "/d").Freeze().WriteSnapshot(&archive); err != nil {
		t.Fatal(err)
	}
	s := &StateMachine{Machine: fsm.New(func(err error) { t.Error(err) }), Steps: new(watchdog.Steps), OnState: func(dfs.ClusterID, uint64) {}}
	var atLastRead uint64
	err := s.Restore(io.NopCloser(readFunc(func(p []byte) (int, error) {
		atLastRead, _ = s.Steps.Look()
		return archive.Read(p)
	})))
	const others = 4 // the last read, before and after the chunks, and the end
	if atEnd, _ := s.Steps.Look(); err != nil || atEnd-atLastRead < inodes+others {
		t.Errorf("%d steps after the last read, for %d inodes; %v", atEnd-atLastRead, inodes, err)
	}
}
