package tree

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file finds the directories that things in snapshots and in the trash came from. Those directories may since
// have been moved or deleted. The settings of a bucket go by the ID of its directory, so with KeepsOrigins they
// outlive the directory for as long as a snapshot or the trash holds something of it.

// Remembers tells whether a directory exists or, with KeepsOrigins, whether a snapshot or the trash
// may still hold something of it.
func (t *Tree) Remembers(dir uint64) bool {
	if _, there := t.dirs.Get(dir); there || !t.KeepsOrigins {
		return there
	}
	_, found := t.trash.origins.Get(dir)
	t.history.pastDirs.Ascend(former{Inode: &Inode{ID: dir}}, func(f former) bool {
		found = found || f.ID == dir
		return false
	})
	return found
}

// directoriesOn returns the IDs of the directories of a path as far as they exist, without the root.
func (t *Tree) directoriesOn(path dfs.Path) (ids []uint64) {
	dir := t.root()
	for _, name := range path.Names() {
		dir = t.Child(dir.ID, name)
		if dir == nil || !dir.Directory {
			break
		}
		ids = append(ids, dir.ID)
	}
	return ids
}

// Origin returns the IDs of the directories on the Path of an item when it was deleted, from the
// top and without the root. It is empty for what was deleted below level 8, or without a key below level 13.
func (item *Trashed) Origin() []uint64 { return item.origin }

// KeyUnder returns the key, as seen from its directory, that a file had when it had a name.
func (n *Inode) KeyUnder(name string) string {
	if rest := n.restUnder(name); rest != "" {
		return rest[1:]
	}
	return name
}

// directoryIn returns the record that a directory had in an epoch, or nil.
func (t *Tree) directoryIn(e Epoch, id uint64) (found *Inode) {
	if dir, there := t.dirs.Get(id); there && dir.born <= e || e == present {
		return dir
	}
	t.history.pastDirs.Ascend(former{&Inode{ID: id}, e + 1}, func(f former) bool { // the first that died after e
		if f.ID == id && f.livedIn(e) {
			found = f.Inode
		}
		return false
	})
	return found
}

// WayTo returns the names that lead from top, as its reader sees it, down to a directory.
func (t *Tree) WayTo(top Ref, dir uint64) (names []string, found bool) {
	if top.snapshotDir {
		for _, s := range t.Snapshots(top.ID) {
			if names, found := t.WayTo(s.top(), dir); found {
				return append([]string{s.Name}, names...), true
			}
		}
		return nil, false
	}
	for dir != top.ID {
		n := t.directoryIn(top.epoch, dir)
		if n == nil {
			return nil, false
		}
		names = append(names, n.Name)
		dir = n.Parent
	}
	slices.Reverse(names)
	return names, true
}

// CopyOf returns the ID of the copy that a complete copy job (copy.go) has made of a directory, or 0.
func (t *Tree) CopyOf(job, dir uint64) uint64 {
	c, _ := t.copies.byID.Get(job)
	names, found := t.WayTo(Ref{Inode: &Inode{ID: c.source}, epoch: c.epoch}, dir)
	if !found {
		return 0
	}
	copied, _ := t.Staging(job)
	for _, name := range names {
		if copied = t.Child(copied.ID, name); copied == nil {
			return 0
		}
	}
	return copied.ID
}

// VersionedBuckets yields the settings by directory, also of those that are only remembered.
func (t *Tree) VersionedBuckets(yield func(uint64, dfs.BucketConfig) bool) {
	t.buckets.Scan(func(dir uint64, b *bucket) bool { return yield(dir, b.BucketConfig) })
}

// ForgetBuckets drops the versioning of directories that are not remembered any more.
func (t *Tree) ForgetBuckets() {
	for dir := range t.buckets.Copy().Scan {
		if !t.Remembers(dir) {
			t.buckets.Delete(dir)
		}
	}
}
