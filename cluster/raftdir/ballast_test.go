package raftdir

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// TestBallastKeepsItsSecondHalfForElections, on a disk where another program takes all that is freed.
func TestBallastKeepsItsSecondHalfForElections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		free := int64(1 << 30)
		r := &room{path: filepath.Join(dir, storeName), ballast: openBallast(dir), free: func(string) (int64, error) { return free, nil }}
		files := func() int {
			entries, err := os.ReadDir(dir)
			if err != nil {
				t.Fatal(err)
			}
			return len(entries)
		}
		// write succeeds a second after a file was deleted for it.
		write := func() error {
			before, began := files(), time.Now()
			return r.spendOn(func() error {
				if files() == before || time.Since(began) < time.Second {
					return &os.PathError{Op: "write", Err: syscall.ENOSPC}
				}
				return nil
			})
		}
		if r.look() || files() != ballastFiles {
			t.Fatalf("full: %t, with %d files", r.full.Load(), files())
		}
		free = 0
		for left := ballastFiles; left > 0; left-- {
			if !r.look() {
				t.Error("the disk does not count as full")
			}
			if refused := r.admitCommands() != nil; refused != (left <= ballastFiles/2) {
				t.Errorf("with %d files, commands are refused: %t", left, refused)
			}
			if err := write(); err != nil || files() != left-1 {
				t.Fatalf("with %d files: %v, and %d are left", left, err, files())
			}
		}
		if err := write(); !notWritten(err) {
			t.Errorf("without ballast: %v", err)
		}

		free = roomReserve // what it has freed itself is no reason to take it again
		if !r.look() || files() != 0 {
			t.Errorf("full: %t, with %d files", r.full.Load(), files())
		}
		wantCode(t, r.admitCommands(), dfs.NoSpace)
		free += roomLeft
		if r.look() || r.admitCommands() != nil || openBallast(dir).held.Load() != ballastFiles {
			t.Errorf("with room again, full: %t, with %d files", r.full.Load(), files())
		}
	})
}
