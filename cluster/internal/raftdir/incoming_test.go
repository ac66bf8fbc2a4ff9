package raftdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

type closer func()

func (c closer) Close() error { c(); return nil }

// TestIncoming: what is announced has to fit, one snapshot of a member follows the
// other, and what an earlier process has left goes.
func TestIncoming(t *testing.T) {
	dir := t.TempDir()
	in := NewIncoming(dir)
	in.free = func(string) (int64, error) { return spaceLeft + 100, nil }
	var closed []uint64 // the terms of connections
	begin := func(id dfs.NodeID, term uint64, size int64) (*Arrival, error) {
		return in.Begin(id, term, size, closer(func() { closed = append(closed, term) }))
	}
	_, err := begin("nn1", 3, 51)
	wantCode(t, err, dfs.NoSpace)
	first, err := begin("nn1", 3, 30)
	if err != nil {
		t.Fatal(err)
	}
	other, err := begin("nn2", 3, 50) // what the one announces takes nothing from the other
	if err != nil {
		t.Fatal(err)
	}
	in.free = func(string) (int64, error) { return spaceLeft + 49, nil }
	wantCode(t, other.Receive(zeros{}), dfs.NoSpace)
	_, err = begin("nn1", 2, 1)
	wantCode(t, err, dfs.Conflict)
	if len(closed) > 0 {
		t.Error("an earlier term ends the snapshot of a later one")
	}
	second, err := begin("nn1", 3, 10)
	if err != nil || len(closed) != 1 {
		t.Errorf("the leader begins anew: %v, the one before has ended: %t", err, len(closed) == 1)
	}
	for _, a := range []*Arrival{first, second, other} {
		a.End()
	}
	if len(in.byMember) > 0 {
		t.Errorf("%d are under way", len(in.byMember))
	}
	if left, err := filepath.Glob(filepath.Join(dir, incomingPattern)); err != nil || len(left) > 0 {
		t.Errorf("%q are left, %v", left, err)
	}
	in.full = func() bool { return true }
	_, err = begin("nn1", 4, 1)
	wantCode(t, err, dfs.NoSpace)

	left := filepath.Join(dir, strings.Replace(incomingPattern, "*", "7", 1))
	kept := filepath.Join(dir, "raft.db")
	half := filepath.Join(dir, snapshotsName, "2-7-1.tmp")
	if err := os.MkdirAll(filepath.Dir(half), 0o700); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{left, kept, half} {
		if err := os.WriteFile(path, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := in.clear(); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{left: false, half: false, kept: true} {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s is there: %t", path, err == nil)
		}
	}
}

// The path of the directory is no pattern: what is left in it goes, and nothing of a neighbour.
func TestClearTakesItsPathLiterally(t *testing.T) {
	for _, name := range []string{"nn[1]", "nn[", "nn*", `nn\1`} {
		root := t.TempDir()
		stays := make(map[string]bool)
		for _, dir := range []string{name, "nn1"} {
			for _, left := range []string{"incoming-7.tmp", filepath.Join(snapshotsName, "2-7-1.tmp")} {
				path := filepath.Join(root, dir, left)
				if err := os.MkdirAll(path, 0o700); err != nil {
					t.Fatal(err)
				}
				stays[path] = dir != name
			}
		}
		if err := NewIncoming(filepath.Join(root, name)).clear(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		for path, want := range stays {
			if _, err := os.Stat(path); (err == nil) != want {
				t.Errorf("after a start in %s, %s is there: %t", name, path, err == nil)
			}
		}
	}
}
