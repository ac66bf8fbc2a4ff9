//go:build linux

package faults

import (
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// asideSuffix is added to the name of a directory that was moved away.
const asideSuffix = ".aside"

// RemoveDir deletes the directory of a node, which may be in use.
func (b *Bed) RemoveDir(id string) {
	b.t.Helper()
	if err := os.RemoveAll(b.Dir(id)); err != nil {
		b.t.Fatal(err)
	}
}

// MoveDirAway renames the directory of a node, which may be in use.
func (b *Bed) MoveDirAway(id string) { b.rename(b.Dir(id), b.Dir(id)+asideSuffix) }

// MoveDirBack undoes MoveDirAway. There must be nothing at the old place.
func (b *Bed) MoveDirBack(id string) {
	b.t.Helper()
	if err := os.Remove(b.Dir(id)); err != nil && !os.IsNotExist(err) {
		b.t.Fatal(err)
	}
	b.rename(b.Dir(id)+asideSuffix, b.Dir(id))
}

func (b *Bed) rename(from, to string) {
	b.t.Helper()
	if err := os.Rename(from, to); err != nil {
		b.t.Fatal(err)
	}
}

// MountOver mounts an empty file system over the directory of a node, which may
// be in use. The node must have a disk of its own, so that a later run can sweep
// the mount.
func (b *Bed) MountOver(id string) {
	b.t.Helper()
	n := b.node(id)
	if n.disk == nil {
		b.t.Fatalf("%s has no disk of its own", id)
	}
	b.system("mount", "-t", "tmpfs", "-o", "size=16m", "dfs-faultbed", n.dir)
	b.t.Cleanup(func() { _ = unix.Unmount(n.dir, unix.MNT_DETACH) }) // it is an error when it was undone
}

// UnmountOver undoes MountOver.
func (b *Bed) UnmountOver(id string) {
	b.t.Helper()
	if err := unix.Unmount(b.Dir(id), unix.MNT_DETACH); err != nil {
		b.t.Fatalf("unmount what lies over the directory of %s: %v", id, err)
	}
}

// Found lists the files that lie where the directory of a node is, or was.
func (b *Bed) Found(id string) (files []string) {
	b.t.Helper()
	err := filepath.WalkDir(b.Dir(id), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, path)
		}
		if os.IsNotExist(err) {
			return nil // nothing is there, or not any more
		}
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return files
}
