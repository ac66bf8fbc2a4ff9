package tree

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file computes what deleting snapshots would free, without deleting any.

// ID tells a snapshot from all others. Later ones have higher IDs.
func (s *Snapshot) ID() uint64 { return s.id }

// goesBefore is the order in which RehearseDeletion deletes snapshots: first the zero Snapshot, which stands
// for none, then the undo snapshots, then the others. Within each group the oldest goes first.
func goesBefore(a, b Snapshot) int {
	stays := func(s Snapshot) uint64 {
		if s.Undo {
			return 0
		}
		return s.id
	}
	return cmp.Or(cmp.Compare(stays(a), stays(b)), cmp.Compare(a.id, b.id))
}

// PastLen returns how many records only snapshots show.
func (t *Tree) PastLen() int { return t.history.past.Len() }

// RehearseDeletion tells which references deleting all snapshots would release, in the order of goesBefore. It calls
// release for each file of the past, with the snapshot that is the last to show it, and the nearest remaining
// directory above it. The snapshot is nil for what Purge releases anyway. The tree does not change.
func (t *Tree) RehearseDeletion(release func(last *Snapshot, dir uint64, chunks []dfs.ChunkID)) {
	pages := t.pages.copy()
	files := t.pastByLastSnapshot()
	for _, last := range slices.SortedFunc(maps.Keys(files), goesBefore) {
		var parent, dir uint64
		by := &last
		if last.id == 0 {
			by = nil
		}
		for _, n := range files[last] {
			if n.Parent != parent {
				parent, dir = n.Parent, t.remainingAbove(n.Parent, last.epoch)
			}
			release(by, dir, n.heldChunks())
			pages.count(n.rootPage(), -1, func(dropped *page) { release(by, dir, dropped.heldChunks()) })
		}
	}
}

// pastByLastSnapshot groups the files of the past by the last snapshot, in the order of goesBefore, that shows
// them. Files that no snapshot shows come under the zero Snapshot. Files that a copy still reads are left out.
func (t *Tree) pastByLastSnapshot() map[Snapshot][]*Inode {
	type life struct{ born, died Epoch }
	type fate struct {
		copied bool // a copy of a tree, whose snapshot has no name, still reads the file
		last   Snapshot
	}
	files := make(map[Snapshot][]*Inode)
	var parent uint64
	fates := make(map[life]fate) // in that directory, where many files have the same
	for f := range t.history.past.Scan {
		if f.ChunkCount() == 0 {
			continue
		}
		if f.Parent != parent {
			parent = f.Parent
			clear(fates)
		}
		end, known := fates[life{f.born, f.died}]
		if !known {
			t.history.showing(&t.index, parent, f.born, f.died, func(s Snapshot) {
				end.copied = end.copied || s.Name == ""
				if goesBefore(end.last, s) < 0 {
					end.last = s
				}
			})
			fates[life{f.born, f.died}] = end
		}
		if !end.copied {
			files[end.last] = append(files[end.last], f.Inode)
		}
	}
	return files
}

// remainingAbove returns the first directory that has a path now, on the way that led up from dir in an epoch.
func (t *Tree) remainingAbove(dir uint64, e Epoch) uint64 {
	for {
		if _, remains := t.PathOf(dir); remains {
			return dir
		}
		then, found := t.DirectoryByID(dir)
		found = found && then.born <= e
		t.history.pastDirs.Ascend(former{&Inode{ID: dir}, e + 1}, func(f former) bool {
			if f.ID == dir && f.livedIn(e) {
				then, found = f.Inode, true
			}
			return false
		})
		if !found {
			return Root
		}
		dir = then.Parent
	}
}

// Climb calls visit with a directory that has a path, and with all above it.
func (t *Tree) Climb(dir uint64, visit func(dir uint64)) { t.climb(dir, visit) }

// DirectoriesWithSnapshots calls fn with those whose ID is above after, in order, until it returns false. The
// label is the path, "" for the root, or says where a directory without one is.
func (t *Tree) DirectoriesWithSnapshots(after uint64, fn func(dir uint64, label string) bool) {
	for more := after+1 > after; more; { // false if after is the highest ID
		more = false
		t.history.snapshots.Ascend(Snapshot{dir: after + 1}, func(s Snapshot) bool {
			label, _ := t.whereabouts(s.dir)
			after, more = s.dir, fn(s.dir, label)
			return false
		})
	}
}
