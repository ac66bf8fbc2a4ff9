package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// inTheWay is what may lie where a file of a member should be.
var inTheWay = map[string]func(path string) error{
	"FIFO":            func(path string) error { return syscall.Mkfifo(path, 0o600) },
	"directory":       func(path string) error { return os.Mkdir(path, 0o700) },
	"device":          func(path string) error { return os.Symlink("/dev/zero", path) },
	"sparse terabyte": func(path string) error { return errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 1<<40)) },
}

// TestHostileFilesAreRefused: a member does not wait for what lies in the place of
// its files, does not read it without end, and says what to do.
func TestHostileFilesAreRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1").start()
		leaderOf(t, n)
		applyMany(t, n, "entry", 3)
		snapshot(t, n)
		applyMany(t, n, "more", 3)
		n.stop()
		good := n.cfg.Dir
		for _, pattern := range []string{storeName, journalName, filepath.Join(snapshotsName, "*", snapshotMeta), filepath.Join(snapshotsName, "*", snapshotState), snapshotsName} {
			for kind, lay := range inTheWay {
				if pattern == snapshotsName && kind == "directory" {
					continue // that is what it is
				}
				n.cfg.Dir = filepath.Join(t.TempDir(), "raft")
				if err := os.CopyFS(n.cfg.Dir, os.DirFS(good)); err != nil {
					t.Fatal(err)
				}
				paths, err := filepath.Glob(filepath.Join(n.cfg.Dir, pattern))
				if err != nil || len(paths) != 1 {
					t.Fatalf("%q, %v", paths, err)
				}
				if err := errors.Join(os.RemoveAll(paths[0]), lay(paths[0])); err != nil {
					t.Fatal(err)
				}
				for what, open := range map[string]func() error{
					"start":   n.open,
					"salvage": func() error { _, err := raftdir.Look(n.cfg.Dir); return err },
				} {
					opened := make(chan error, 1)
					go func() { opened <- open() }()
					rejection := receive(t, what+" with a "+kind+" for "+pattern, opened)
					said := what == "salvage" || rejection != nil && strings.Contains(rejection.Error(), raftdir.RejoinAdvice)
					if dfs.CodeOf(rejection) != dfs.Corrupt || !said || strings.Contains(rejection.Error(), "goroutine") {
						t.Errorf("%s with a %s for %s: %v", what, kind, pattern, rejection)
					}
				}
			}
		}
		n.cfg.Dir = filepath.Join(t.TempDir(), "raft")
		if err := errors.Join(os.CopyFS(n.cfg.Dir, os.DirFS(good)), os.Truncate(filepath.Join(n.cfg.Dir, storeName), 0)); err != nil {
			t.Fatal(err)
		}
		n.wantCorrupt("it is empty: " + raftdir.RejoinAdvice)
		n.cfg.Dir = good
		n.start() // nothing of it is in the way of the next start
	})
}

// TestLongSnapshotIsRefused: raft would go on reading until the end of the file.
func TestLongSnapshotIsRefused(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1").start()
		leaderOf(t, n)
		applyMany(t, n, "entry", 3)
		snapshot(t, n)
		n.stop()
		states := n.snapshotStates(1)
		info, err := os.Stat(states[0])
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(states[0], info.Size()+1); err != nil {
			t.Fatal(err)
		}
		err = n.open()
		wantCode(t, err, dfs.Corrupt)
		if !strings.Contains(err.Error(), "bytes instead of") {
			t.Errorf("%v", err)
		}
	})
}

// TestSnapshotWithoutLog: a snapshot alone would make a member of one that has
// forgotten its votes, and what it acknowledged since.
func TestSnapshotWithoutLog(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		n := newNode(t, "nn1").start()
		leaderOf(t, n)
		applyMany(t, n, "entry", 1)
		snapshot(t, n)
		n.stop()
		for _, gone := range []string{storeName, journalName} { // one, then both
			if err := os.Remove(filepath.Join(n.cfg.Dir, gone)); err != nil {
				t.Fatal(err)
			}
			for range 2 { // the first try may make a new log
				n.wantCorrupt("the Raft log is gone")
			}
		}
	})
}
