//go:build linux

package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// A pod with a new fsGroup is deleted before it has started, and the next pod has the old group again.
func TestAnAbandonedWalkIsMadeGoodByTheNext(t *testing.T) {
	volume, old := t.TempDir(), os.Getegid()
	file := filepath.Join(volume, "file")
	if err := errors.Join(os.WriteFile(file, nil, 0o600), os.Chown(volume, -1, old), os.Chmod(volume, 0o770|fs.ModeSetgid)); err != nil {
		t.Fatal(err)
	}
	expect := func(path string, want fs.FileMode) {
		t.Helper()
		info, err := os.Stat(path)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != want {
			t.Errorf("%s has the mode %v, want %v", path, info.Mode(), want)
		}
	}

	abandoned := groupWalk{group: old + 1, wanted: func() bool { return false }}
	if err := abandoned.volume(volume); err == nil {
		t.Error("the abandoned walk reports success")
	}
	expect(file, 0o600)

	next := groupWalk{group: old, wanted: func() bool { return true }}
	if err := next.volume(volume); err != nil {
		t.Fatal(err)
	}
	expect(file, 0o660)
	expect(volume, 0o770|fs.ModeDir|fs.ModeSetgid)
}
