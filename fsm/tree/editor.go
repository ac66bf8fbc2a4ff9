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
	firstEdited  int64         // the lowest offset that was edited; math.MaxInt64 for none
	gained, lost []dfs.ChunkID // the chunk of each extent that was added, and of each that was removed
}

// extentSet is an extentList that is being edited.
type extentSet interface {
	Len() int
	Ascend(from dfs.Extent, visit func(dfs.Extent) bool)
	insert(dfs.Extent) // the extent must overlap no other
	delete(dfs.Extent) // the extent must be in the set
	list() extentList
}

// btreeEditor is the extentSet of a file without owning pages.
type btreeEditor struct{ ordered.Set[dfs.Extent] }

func (b btreeEditor) insert(x dfs.Extent) { b.Set.Set(x) }
func (b btreeEditor) delete(x dfs.Extent) { b.Delete(x) }
func (b btreeEditor) list() extentList    { return b.Set }

// Edit returns an Editor that begins with the content of file. sizes must also know the chunks that Put will add.
func Edit(file *Inode, sizes ChunkSizes) *Editor {
	e := &Editor{old: file, sizes: sizes, size: file.Size, stored: file.Size - file.Holes(), firstEdited: math.MaxInt64}
	switch {
	case file.hasOwningPages():
		e.extents = &pageEditor{file.rootPage()}
	case file.Mapped() && file.rootPage() == nil: // the extents are a B-tree already, which is copied in O(1)
		set := file.rare.extents.extentList.(ordered.Set[dfs.Extent])
		e.extents = btreeEditor{set.Copy()}
	default: // a plain list, or a packed extent map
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
	e.stored += int64(x.Length)
	e.gained = append(e.gained, x.Chunk)
}

func (e *Editor) remove(x dfs.Extent) {
	e.extents.delete(x)
	e.stored -= int64(x.Length)
	e.lost = append(e.lost, x.Chunk)
}

// between returns the extents that have bytes between two offsets.
func (e *Editor) between(from, to int64) (found []dfs.Extent) {
	e.extents.Ascend(endingAfter(from), func(x dfs.Extent) bool {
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
	e.firstEdited = min(e.firstEdited, from)
	for _, x := range e.between(from, to) {
		e.remove(x)
		if x.Offset < from {
			e.add(x.Clip(x.Offset, from))
		}
		if x.End() > to {
			e.add(x.Clip(to, x.End()))
		}
	}
}

// Put lays an extent over what is there. It joins the extent with neighbors that have the adjacent bytes of the
// same chunk.
func (e *Editor) Put(x dfs.Extent) {
	e.Punch(x.Offset, x.End())
	for _, neighbor := range e.between(x.Offset-1, x.End()+1) {
		if neighbor.InLine(x) {
			e.remove(neighbor)
			x.Offset = min(x.Offset, neighbor.Offset)
			x.Skip = min(x.Skip, neighbor.Skip)
			x.Length += neighbor.Length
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

// Relocate points the file at a copy that compaction has made of the extent old. The copy is in chunk, from the
// offset skip on. If old has no chunk, it stands for a hole, and the copy is zeros. Only the ranges in which the
// file still has the content of old are changed; ranges that were overwritten meanwhile stay as they are.
func (e *Editor) Relocate(old dfs.Extent, chunk dfs.ChunkID, skip int32) {
	moved := dfs.Extent{Offset: old.Offset, Chunk: chunk, Skip: skip, Length: old.Length}
	end := min(old.End(), e.size)
	if old.Offset >= end {
		return
	}
	// Visit each extent x of the range, and the hole before it. An empty extent at the end closes the last hole.
	holeStart := old.Offset
	for _, x := range append(e.between(old.Offset, end), dfs.Extent{Offset: end}) {
		switch {
		case old.Chunk == 0 && holeStart < x.Offset: // this part is still a hole
			e.Put(moved.Clip(holeStart, x.Offset))
		case old.Chunk != 0 && x.InLine(old): // this part still has the old bytes
			e.Put(moved.Clip(x.Offset, x.End()))
		}
		holeStart = x.End()
	}
}

// fewExtents is the number of extents up to which Into always checks whether a file can be a plain list again.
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

// Rewrite applies the edits: file, which Into has filled, replaces the edited inode, with a new Version.
func (t *Tree) Rewrite(e *Editor, file *Inode) {
	file.SetVersion(t.NewID())
	onlyAppended := e.old.Size > 0 && e.firstEdited >= e.old.Size
	if onlyAppended {
		m := file.getMore()
		m.grownFrom = cmp.Or(e.old.GrownFrom(), e.old.Version())
		file.setMore(m)
	}
	// A long extent map whose edit leaves a version behind changes to owning pages; see pageowners.go.
	longMap := file.Mapped() && file.ChunkCount() > longestUnpacked
	canConvert := t.pages.owning && longMap && !file.hasOwningPages()
	if canConvert && t.leavesVersion(e.old, file) {
		file.setRootPage(t.pages.pack(file, owningPages))
	}
	t.swapContent(e, file, func() { t.Modify(e.old, file) })
}

// swapContent calls replace, which gives the edited inode the content of file. It retains the gained chunks
// before that call and releases the lost chunks after it, so that a chunk which stays never has zero
// references.
func (t *Tree) swapContent(e *Editor, file *Inode, replace func()) {
	gained, lost := e.gained, e.lost
	if e.old.hasOwningPages() || file.hasOwningPages() {
		// Owning pages hold their own chunks. Only the side without them, if any, has references to count here.
		gained, lost = file.heldChunks(), e.old.heldChunks()
	}
	t.refs.Retain(gained)
	t.retainPages(file)
	replace()
	t.releasePages(file)
	t.refs.Release(lost)
}

// Rearrange is like Rewrite, for edits that have left all bytes as they were. The file keeps its Version and its
// times. It gets a new Layout if any extent has changed.
func (t *Tree) Rearrange(e *Editor, file *Inode) {
	becamePlain := e.old.Mapped() && !file.Mapped()
	if e.Work() > 0 {
		file.SetLayout(t.NewID())
	} else if !becamePlain {
		return // nothing has changed
	}
	t.swapContent(e, file, func() { t.updateAll(t.Records(e.old), file) })
}
