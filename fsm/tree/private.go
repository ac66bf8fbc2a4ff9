package tree

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Private tells whether n, which may be nil, has an owner and excludes others.
func (n *Inode) Private() bool {
	return n != nil && n.rare != nil && n.rare.attributes.Private(n.Directory)
}

// MayHoldPrivate is false only if nothing is private, in the present or the past. Use it only to skip work,
// because NameNodes may disagree on it: a tree read from a snapshot of the state may say false where the
// original says true.
func (t *Tree) MayHoldPrivate() bool { return t.hadPrivate }

func (ix *index) recordPrivate(n *Inode) { ix.hadPrivate = ix.hadPrivate || n.Private() }

// RecordPrivatePast completes MayHoldPrivate after a tree was read from a snapshot of the state. The index has
// noted the present inodes, so it looks at the root, the past, the snapshots and the removed directories.
func (t *Tree) RecordPrivatePast() {
	t.recordPrivate(t.root())
	t.history.past.Scan(func(f former) bool {
		t.recordPrivate(f.Inode)
		return !t.hadPrivate
	})
	for dir := range t.Directories {
		for _, s := range t.Snapshots(dir.ID) {
			t.recordPrivate(s.top().Inode)
		}
	}
	t.removed.Scan(func(dir removedDirectory) bool {
		t.hadPrivate = t.hadPrivate || dir.permissions.Private(true)
		return !t.hadPrivate
	})
}

// PrivateOn calls fn with all that is private on the way to a path, and at it, from the root on, until it returns
// false. The first length bytes of the path lead to n; the root has length 0.
//
// A directory that a versioned bucket has removed still guards the versions below it. It comes with the ID 0.
func (t *Tree) PrivateOn(path dfs.Path, fn func(n *Inode, length int) bool) {
	text, length := path.String(), 0
	dir := Present(t.root())
	if dir.Private() && !fn(dir.Inode, 0) || len(text) <= 1 { // fn has stopped at the root, or the path is "/"
		return
	}
	for length < len(text) {
		name, _, _ := strings.Cut(text[length+1:], "/") // with an iterator, fn would escape to the heap
		next := t.step(dir, name)
		if next.Inode == nil && name == dfs.SnapshotDir && t.Reserved && !dir.InSnapshot() {
			next = Ref{&Inode{ID: dir.ID, Directory: true}, present, true} // the virtual list of snapshots
		}
		end := length + 1 + len(name)
		if next.Inode == nil || !next.Directory && end < len(text) { // the path ends early, or a file is in its way
			if !dir.InSnapshot() {
				t.privateRemoved(dir.ID, text, length, fn)
			}
			return
		}
		if next.Private() && !fn(next.Inode, end) {
			return
		}
		dir, length = next, end
	}
}

// privateRemoved goes on for PrivateOn below dir, to which the first length bytes of path lead.
func (t *Tree) privateRemoved(dir uint64, path string, length int, fn func(*Inode, int) bool) {
	if t.removed.Len() == 0 {
		return
	}
	b := t.bucketAt(Location{deepest: dir})
	if b == nil {
		return
	}
	prefix := t.prefixOf(b.dir, dir)
	for length < len(path) {
		name, _, _ := strings.Cut(path[length+1:], "/")
		prefix += name + "/"
		length += 1 + len(name)
		removed, _ := t.removed.Get(removedDirectory{bucket: b.dir, prefix: prefix})
		n := &Inode{Directory: true}
		n.SetAttributes(removed.permissions)
		if n.Private() && !fn(n, length) {
			return
		}
	}
}

// Owners gives their owners to the directories that MakeParents makes.
type Owners interface {
	// OwnParent returns the attributes for a name in a directory. Given are those that it had earlier, or none.
	OwnParent(above uint64, name string, given dfs.Attributes) dfs.Attributes
}

// Deepest returns the ID of the lowest directory above the place that exists.
func (at Location) Deepest() uint64 { return at.deepest }

// Implied returns an implicit copy of a directory, which is removed with the last thing in it. The copy loses
// its attributes, but a private directory keeps its permissions.
func (t *Tree) Implied(dir *Inode) *Inode {
	changed := *dir
	changed.Implicit = true
	changed.SetAttributes("")
	if t.KeepsParents && dir.Private() {
		changed.SetAttributes(dir.Attributes().Permissions())
	}
	return &changed
}
