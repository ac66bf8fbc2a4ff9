package tree

import (
	"math"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxMeasure is how many names a rename looks at when it has to find out how deep
// a tree really is: everybody waits meanwhile, for about a millisecond.
const MaxMeasure = 4096

// Extent is how far a tree reaches below its directory: the number of names in its deepest path, and the bytes
// of its longest path. It lets a rename refuse to make paths too deep or too long without walking the tree. (It
// is unrelated to dfs.Extent, a range of a file.) Both numbers saturate at math.MaxUint16.
//
// The Extent of a directory is an upper bound: it does not shrink when the deepest entry is deleted. If the
// bound would refuse a rename, the rename measures the tree, up to MaxMeasure names. Extents are part of the
// state from level 2 on, because they decide which commands are refused.
type Extent struct{ Names, Bytes uint16 }

// Under returns the extent as seen from above a directory that is called name.
func (e Extent) Under(name string) Extent {
	return Extent{
		Names: uint16(min(int(e.Names)+1, math.MaxUint16)),
		Bytes: uint16(min(int(e.Bytes)+1+len(name), math.MaxUint16)),
	}
}

// Or returns the extent that covers both.
func (e Extent) Or(other Extent) Extent {
	return Extent{max(e.Names, other.Names), max(e.Bytes, other.Bytes)}
}

// fits tells whether paths lead to all of the extent when it lies at path.
func (e Extent) fits(path dfs.Path) bool {
	return depthOf(path.String())+int(e.Names) <= dfs.MaxPathDepth && len(path.String())+int(e.Bytes) <= dfs.MaxPathLength
}

// Reachable tells whether a path may lead to a name in the directory at dir.
func Reachable(dir, name string) bool {
	return len(dir)+1+len(name) <= dfs.MaxPathLength && depthOf(dir)+1 <= dfs.MaxPathDepth
}

// depthOf returns how many names a path has that is not the root.
func depthOf(path string) int { return strings.Count(path, "/") }

// widen grows the extents of dir and the directories above it to cover by. It stops at the first directory
// whose extent is large enough already, which mostly is dir itself.
func (ix *index) widen(dir uint64, by Extent) {
	if !ix.measured {
		return
	}
	for dir != Root {
		n, ok := ix.dirs.Get(dir)
		if !ok {
			return
		}
		wide := n.Below.Or(by)
		if wide == n.Below {
			return
		}
		changed := *n
		changed.Below = wide
		ix.Put(&changed)
		dir, by = n.Parent, wide.Under(n.Name)
	}
}

// Measure finds out how far every directory reaches, and has the tree keep that up to
// date from now on. It is the only step that takes long: a second for some
// millions of names, once.
func (ix *index) Measure() {
	ix.measured = true
	found := make(map[uint64]Extent)
	// What lies deeper was mostly made later. Going backwards thus meets the deepest entries first, and most later
	// walks up stop at once.
	ix.inodes.Reverse(func(n *Inode) bool {
		by := found[n.ID].Under(n.Name)
		for dir := n.Parent; dir != Root; {
			at, ok := ix.dirs.Get(dir)
			wide := found[dir].Or(by)
			if !ok || wide == found[dir] {
				break
			}
			found[dir] = wide
			dir, by = at.Parent, wide.Under(at.Name)
		}
		return true
	})
	for dir, below := range found {
		n, _ := ix.dirs.Get(dir)
		changed := *n
		changed.Below = below
		ix.Put(&changed)
	}
}

// reach is a directory and how far it really reaches.
type reach struct {
	dir   *Inode
	above int // index of its parent in the result of measure
	below Extent
}

// measure returns the true extent of top, followed by that of every directory below it. It gives up, with ok
// false, if there are more than limit names below top.
func (ix *index) measure(top *Inode, limit int) (all []reach, ok bool) {
	all = []reach{{dir: top}}
	for i := 0; i < len(all); i++ {
		dir := all[i].dir.ID
		ix.inodes.Ascend(&Inode{Parent: dir}, func(n *Inode) bool {
			if n.Parent != dir {
				return false
			}
			limit--
			all[i].below = all[i].below.Or(Extent{}.Under(n.Name))
			if n.Directory {
				all = append(all, reach{dir: n, above: i})
			}
			return limit >= 0
		})
		if limit < 0 {
			return nil, false
		}
	}
	for i := len(all) - 1; i > 0; i-- { // children before their parents
		m := &all[i]
		above := &all[m.above]
		above.below = above.below.Or(m.below.Under(m.dir.Name))
	}
	return all, true
}

// recordMeasured stores the true extents in their directories, in place of the upper bounds.
func (ix *index) recordMeasured(all []reach) {
	for _, m := range all {
		if m.dir.Below != m.below {
			changed := *m.dir
			changed.Below = m.below
			ix.Put(&changed)
		}
	}
}

// checkExtent refuses a move after which a path below n would be too deep or too long. A state from before this
// check may have such paths already, so a move that makes no path deeper or longer is always allowed.
func (ix *index) checkExtent(n *Inode, from, to dfs.Path) error {
	below := n.Depth()
	if !ix.measured || below.fits(to) || bringsNearer(from.String(), to.String()) {
		return nil
	}
	if all, ok := ix.measure(n, MaxMeasure); ok {
		if below = all[0].below; below.fits(to) {
			ix.recordMeasured(all)
			return nil
		}
	}
	return dfs.Errorf(dfs.Invalid, "no path would lead to all that is in %s, or was: it reaches %d names and %d bytes deep, and a path has %d names and %d bytes at most; choose a place that is less deep, or move parts of it",
		from, below.Names, below.Bytes, dfs.MaxPathDepth, dfs.MaxPathLength)
}

// bringsNearer tells whether to is neither deeper nor longer than from.
func bringsNearer(from, to string) bool {
	return depthOf(to) <= depthOf(from) && len(to) <= len(from)
}

// extentOf returns the extent of a directory that holds only the nested path names[0]/names[1]/...
func (ix *index) extentOf(names []string) (below Extent) {
	if ix.measured {
		for _, name := range slices.Backward(names) {
			below = below.Under(name)
		}
	}
	return below
}
