package tree

import (
	"cmp"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Editor works out the next content of a file. Each edit takes O(log n) for each extent that it
// touches. Nothing changes until Tree.Rewrite, so a command may still refuse.
type Editor struct {
	old          *Inode // the file before the edits
	sizes        ChunkSizes
	extents      extentSet
	size, stored int64         // bytes of the file, and of its extents
	lowest       int64         // offset of the first byte that was edited
	gained, lost []dfs.ChunkID // one for each extent that came or went
}

// extentSet is an extentList that is being edited.
type extentSet interface {
	Len() int
	Ascend(from dfs.Extent, visit func(dfs.Extent) bool)
	insert(dfs.Extent) // one that overlaps none
	delete(dfs.Extent) // one that it has
	list() extentList
}

// btreeEditor is the extentSet of a file without owning pages.
type btreeEditor struct{ ordered.Set[dfs.Extent] }

func (b btreeEditor) insert(x dfs.Extent) { b.Set.Set(x) }
func (b btreeEditor) delete(x dfs.Extent) { b.Delete(x) }
func (b btreeEditor) list() extentList    { return b.Set }

// Edit begins with the content that a file has. Sizes must also know the chunks that are put.
func Edit(file *Inode, sizes ChunkSizes) *Editor {
	e := &Editor{old: file, sizes: sizes, size: file.Size, stored: file.Size - file.Holes(), lowest: math.MaxInt64}
	switch {
	case file.hasOwningPages():
		e.extents = &pageEditor{file.rootPage()}
	case file.Mapped() && file.rootPage() == nil:
		e.extents = btreeEditor{file.rare.extents.extentList.(ordered.Set[dfs.Extent]).Copy()}
	default:
		set := newExtentSet()
		file.Extents(0, sizes, func(x dfs.Extent) bool {
			set.Load(x)
			return true
		})
		e.extents = btreeEditor{set}
	}
	return e
}

// Size returns how many bytes the file has by now.
func (e *Editor) Size() int64 { return e.size }

// Work returns how many extents have come and gone.
func (e *Editor) Work() int { return len(e.gained) + len(e.lost) }

func (e *Editor) add(x dfs.Extent) {
	e.extents.insert(x)
	e.stored, e.gained = e.stored+int64(x.Length), append(e.gained, x.Chunk)
}

func (e *Editor) remove(x dfs.Extent) {
	e.extents.delete(x)
	e.stored, e.lost = e.stored-int64(x.Length), append(e.lost, x.Chunk)
}

// between returns the extents that have bytes between two offsets.
func (e *Editor) between(from, to int64) (found []dfs.Extent) {
	e.extents.Ascend(dfs.Extent{Offset: from + 1}, func(x dfs.Extent) bool {
		if x.Offset < to {
			found = append(found, x)
		}
		return x.Offset < to
	})
	return found
}

// Punch makes a hole of the bytes between two offsets. The size stays.
func (e *Editor) Punch(from, to int64) {
	if from >= to {
		return
	}
	e.lowest = min(e.lowest, from)
	for _, x := range e.between(from, to) {
		if e.remove(x); x.Offset < from {
			e.add(x.Clip(x.Offset, from))
		}
		if x.End() > to {
			e.add(x.Clip(to, x.End()))
		}
	}
}

// Put lays an extent over what is there, and joins it with neighbors that it continues.
func (e *Editor) Put(x dfs.Extent) {
	e.Punch(x.Offset, x.End())
	for _, next := range e.between(x.Offset-1, x.End()+1) {
		if next.InLine(x) {
			e.remove(next)
			x = dfs.Extent{Offset: min(x.Offset, next.Offset), Chunk: x.Chunk, Skip: min(x.Skip, next.Skip), Length: x.Length + next.Length}
		}
	}
	e.add(x)
	e.size = max(e.size, x.End())
}

// Resize cuts the file off, or lengthens it with a hole.
func (e *Editor) Resize(size int64) {
	e.Punch(size, e.size)
	e.size = size
}

// Relocate is for compaction, which has copied the bytes of the extent old into another chunk, from the offset
// skip on. An old without a chunk stands for a hole, copied as zeros. Relocate points the file at the copy
// wherever the file still has the content that old describes. Ranges that were overwritten meanwhile stay as
// they are.
func (e *Editor) Relocate(old dfs.Extent, chunk dfs.ChunkID, skip int32) {
	moved := dfs.Extent{Offset: old.Offset, Chunk: chunk, Skip: skip, Length: old.Length}
	gap, end := old.Offset, min(old.End(), e.size)
	if gap >= end {
		return
	}
	// gap is where the hole before x begins. The empty extent at the end closes the last hole.
	for _, x := range append(e.between(gap, end), dfs.Extent{Offset: end}) {
		switch {
		case old.Chunk == 0 && gap < x.Offset: // this part is still a hole
			e.Put(moved.Clip(gap, x.Offset))
		case old.Chunk != 0 && x.InLine(old): // this part still has the old bytes
			e.Put(moved.Clip(x.Offset, x.End()))
		}
		gap = x.End()
	}
}

// fewExtents is how many extents a file may have for every edit to look whether it is plain again.
const fewExtents = 64

// Into stores the edited content in file, which is a copy of the original inode. It turns the content back into
// a plain list if that is possible. Finding out takes a scan of all extents, so it tries only if thorough is
// set, or if the scan costs about as much as the edits did.
func (e *Editor) Into(file *Inode, thorough bool) {
	file.Size = e.size
	file.setExtents(&extentMap{extentList: e.extents.list(), holes: e.size - e.stored})
	if !thorough && e.extents.Len() > fewExtents+2*e.Work() {
		return
	}
	if ids, plain := file.PlainList(e.sizes); plain {
		file.SetChunks(ids)
	}
}

// Rewrite makes file, which Into has filled, the next version of the edited one.
func (t *Tree) Rewrite(e *Editor, file *Inode) {
	if file.SetVersion(t.NewID()); e.old.Size > 0 && e.lowest >= e.old.Size { // the edits only appended
		m := file.getMore()
		m.grownFrom = cmp.Or(e.old.GrownFrom(), e.old.Version())
		file.setMore(m)
	}
	long := file.Mapped() && file.ChunkCount() > longestUnpacked
	// A long extent map whose edit leaves a version behind changes to owning pages; see pageowners.go.
	if t.pages.owning && long && !file.hasOwningPages() && t.keeps(e.old) && !amends(e.old, file) {
		file.setRootPage(t.pages.pack(file, true))
	}
	t.swapContent(e, file, func() { t.Modify(e.old, file) })
}

// swapContent calls replace, which gives the edited inode the content of file. It retains the gained chunks
// before that call and releases the lost chunks after it, so that a chunk which stays never has zero
// references.
func (t *Tree) swapContent(e *Editor, file *Inode, replace func()) {
	gained, lost := e.gained, e.lost
	if e.old.hasOwningPages() || file.hasOwningPages() {
		gained, lost = file.heldChunks(), e.old.heldChunks()
	}
	t.refs.Retain(gained)
	t.retainPages(file)
	replace()
	t.releasePages(file)
	t.refs.Release(lost)
}

// Rearrange is Rewrite for edits that have left all bytes as they were. It is no change of the
// inode: at most its layout is new.
func (t *Tree) Rearrange(e *Editor, file *Inode) {
	if e.Work() > 0 {
		file.SetLayout(t.NewID())
	} else if file.Mapped() || !e.old.Mapped() { // nothing moved, and no extent map became plain
		return
	}
	t.swapContent(e, file, func() { t.updateAll(t.Records(e.old), file) })
}
