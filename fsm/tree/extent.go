package tree

import (
	"math"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxMeasure is how many names a rename looks at when it has to find out how deep a tree really is. All other
// commands wait meanwhile, for about a millisecond.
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

// fits tells whether all paths stay within the limits if a directory with this extent lies at path.
func (e Extent) fits(path dfs.Path) bool {
	return depthOf(path.String())+int(e.Names) <= dfs.MaxPathDepth && len(path.String())+int(e.Bytes) <= dfs.MaxPathLength
}

// Reachable tells whether the path dir/name is within the limits on length and depth.
func Reachable(dir, name string) bool {
	return len(dir)+1+len(name) <= dfs.MaxPathLength && depthOf(dir)+1 <= dfs.MaxPathDepth
}

// depthOf returns how many names a path has that is not the root.
func depthOf(path string) int { return strings.Count(path, "/") }

// widen grows the extent of dir to cover needed, and the extents of the directories above it accordingly. It stops
// at the first directory whose extent is large enough already, which mostly is dir itself.
func (ix *index) widen(dir uint64, needed Extent) {
	if !ix.measured {
		return
	}
	for dir != Root {
		n, ok := ix.dirs.Get(dir)
		if !ok {
			return
		}
		wide := n.Below.Or(needed)
		if wide == n.Below {
			return
		}
		ix.setExtent(n, wide)
		dir, needed = n.Parent, wide.Under(n.Name)
	}
}

// setExtent replaces the record of a directory by one with another extent.
func (ix *index) setExtent(dir *Inode, below Extent) {
	changed := *dir
	changed.Below = below
	ix.Put(&changed)
}

// Measure computes the extent of every directory, and has the tree keep the extents up to date from now on. It
// runs once, and is the only step that takes long: a second for some millions of names.
func (ix *index) Measure() {
	ix.measured = true
	extents := make(map[uint64]Extent) // by directory
	// What lies deeper was mostly made later. Going backwards thus meets the deepest entries first, and most later
	// walks up stop at once.
	ix.inodes.Reverse(func(n *Inode) bool {
		needed := extents[n.ID].Under(n.Name)
		for id := n.Parent; id != Root; {
			dir, ok := ix.dirs.Get(id)
			wide := extents[id].Or(needed)
			if !ok || wide == extents[id] {
				break
			}
			extents[id] = wide
			id, needed = dir.Parent, wide.Under(dir.Name)
		}
		return true
	})
	for id, below := range extents {
		dir, _ := ix.dirs.Get(id)
		ix.setExtent(dir, below)
	}
}

// measuredDir is a directory with its true extent.
type measuredDir struct {
	dir         *Inode
	parentIndex int // in the result of measureSubtree
	below       Extent
}

// measureSubtree returns the true extent of top, followed by that of every directory below it. It gives up, with
// ok false, if there are more than limit names below top.
func (ix *index) measureSubtree(top *Inode, limit int) (all []measuredDir, ok bool) {
	all = []measuredDir{{dir: top}}
	for i := 0; i < len(all); i++ { // breadth first; this pass counts only the direct entries of each directory
		dir := all[i].dir.ID
		ix.inodes.Ascend(&Inode{Parent: dir}, func(n *Inode) bool {
			if n.Parent != dir {
				return false
			}
			limit--
			all[i].below = all[i].below.Or(Extent{}.Under(n.Name))
			if n.Directory {
				all = append(all, measuredDir{dir: n, parentIndex: i})
			}
			return limit >= 0
		})
		if limit < 0 {
			return nil, false
		}
	}
	for i := len(all) - 1; i > 0; i-- { // add each directory to its parent, children first
		child := &all[i]
		parent := &all[child.parentIndex]
		parent.below = parent.below.Or(child.below.Under(child.dir.Name))
	}
	return all, true
}

// recordMeasured stores the true extents in their directories, in place of the upper bounds.
func (ix *index) recordMeasured(all []measuredDir) {
	for _, m := range all {
		if m.dir.Below != m.below {
			ix.setExtent(m.dir, m.below)
		}
	}
}

// checkExtent refuses a move after which a path below n would be too deep or too long. A state from before this
// check may have such paths already, so a move that makes no path deeper or longer is always allowed. If only the
// true extent lets the move pass, checkExtent stores that extent, and so may replace the record n.
func (ix *index) checkExtent(n *Inode, from, to dfs.Path) error {
	below := n.Depth()
	if !ix.measured || below.fits(to) || bringsNearer(from.String(), to.String()) {
		return nil
	}
	if all, ok := ix.measureSubtree(n, MaxMeasure); ok {
		below = all[0].below
		if below.fits(to) {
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
