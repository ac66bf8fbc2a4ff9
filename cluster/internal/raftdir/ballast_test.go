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
		r := &spaceReserver{path: filepath.Join(dir, storeName), ballast: openBallast(dir), free: func(string) (int64, error) { return free, nil }}
		defer r.close()
		files := func() int { return len(r.ballast.files) }
		// write succeeds a second after a file was given up for it.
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
		if err := write(); !refusedForSpace(err) {
			t.Errorf("without ballast: %v", err)
		}

		free = spaceReserve // what it has freed itself is no reason to take it again
		if !r.look() || files() != 0 {
			t.Errorf("full: %t, with %d files", r.full.Load(), files())
		}
		wantCode(t, r.admitCommands(), dfs.NoSpace)
		free += spaceLeft
		if r.look() || r.admitCommands() != nil || files() != ballastFiles {
			t.Errorf("with room again, full: %t, with %d files", r.full.Load(), files())
		}
	})
}

// A snapshot of the file system would keep the blocks of a file that has a name.
func TestBallastHasNoNames(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "reserve-7"), []byte("of 0.10.0"), 0o600); err != nil {
		t.Fatal(err)
	}
	r := &spaceReserver{ballast: openBallast(dir)}
	if err := r.ballast.fill(1 << 30); err != nil {
		t.Fatal(err)
	}
	if names, err := os.ReadDir(dir); err != nil || len(names) > 0 {
		t.Errorf("the directory has %v: %v", names, err)
	}
	files, held := r.ballast.files, int64(0)
	for _, file := range files {
		info, err := file.Stat()
		if err != nil {
			t.Fatal(err)
		}
		held += info.Size()
	}
	if held != spaceReserve {
		t.Errorf("it holds %d bytes, want %d", held, spaceReserve)
	}
	r.close()
	if _, err := files[0].Stat(); err == nil {
		t.Error("a file stays open")
	}
}
