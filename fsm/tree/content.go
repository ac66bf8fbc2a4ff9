package tree

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// The content of a file has one of two forms. A plain list is whole chunks in order. Once a file was edited, it
// has an extent map, in which each dfs.Extent maps a range of the file to a range of a chunk, and gaps are
// holes. A long list of either form may be packed into shared pages (pages.go).

// ChunkSizes returns how many bytes a chunk has, 0 for one that is not known.
type ChunkSizes func(dfs.ChunkID) int32

// extentList is extents by their ends: an ordered.Set, or the root page of a packed list.
type extentList interface {
	Len() int
	Scan(visit func(dfs.Extent) bool)
	Ascend(from dfs.Extent, visit func(dfs.Extent) bool)
}

// extentMap is extents that do not overlap. One that an inode has is never changed.
type extentMap struct {
	extentList              // nil beside an unpacked plain list
	holes      int64        // bytes of the file that they do not cover
	plain      bool         // it stands for a plain list: its entries have only their chunks
	offsets    *offsetIndex // of a long plain list
}

// extentBytes is about what an extent and its place in a B-tree take.
const extentBytes = 40

func newExtentSet() ordered.Set[dfs.Extent] {
	return ordered.NewSet(func(a, b dfs.Extent) bool { return a.End() < b.End() })
}

// Mapped tells whether the file has an extent map.
func (n *Inode) Mapped() bool { return n.hasList() && !n.rare.extents.plain }

// hasList tells whether the content is in an extentList.
func (n *Inode) hasList() bool {
	return n.rare != nil && n.rare.extents != nil && n.rare.extents.extentList != nil
}

// ChunkCount is the length of Chunks, in O(1).
func (n *Inode) ChunkCount() int {
	if n.hasList() {
		return n.rare.extents.Len()
	}
	return len(n.Chunks())
}

func (m *extentMap) chunks() []dfs.ChunkID {
	ids := make([]dfs.ChunkID, 0, m.Len())
	for e := range m.Scan {
		ids = append(ids, e.Chunk)
	}
	return ids
}

// Holes returns how many bytes of the file take no space.
func (n *Inode) Holes() int64 {
	if n.Mapped() {
		return n.rare.extents.holes
	}
	return 0
}

// Extents calls fn with the extents of any file that end behind an offset, until it returns false.
func (n *Inode) Extents(from int64, sizes ChunkSizes, fn func(dfs.Extent) bool) {
	if n.Mapped() {
		n.rare.extents.Ascend(dfs.Extent{Offset: from + 1}, fn)
		return
	}
	index, start := n.seek(from, sizes)
	n.plainChunks(index, func(id dfs.ChunkID) bool {
		e := dfs.Extent{Offset: start, Chunk: id, Length: sizes(id)}
		start = e.End()
		return e.End() <= from || fn(e)
	})
}

// ChunkIndex returns the index of the chunk that has an offset, in a file that is not Mapped.
func (n *Inode) ChunkIndex(offset int64, sizes ChunkSizes) int {
	index, end := n.seek(offset, sizes)
	n.plainChunks(index, func(id dfs.ChunkID) bool {
		end += int64(sizes(id))
		if end > offset {
			return false
		}
		index++
		return true
	})
	return index
}

// Positions yields the chunks of a file, each with a position for ChunkAt: its index in a plain
// list, or its offset in an extent map.
func (n *Inode) Positions(yield func(int64, dfs.ChunkID) bool) {
	if n.Mapped() {
		n.rare.extents.Scan(func(e dfs.Extent) bool { return yield(e.Offset, e.Chunk) })
		return
	}
	for i, id := range n.Chunks() {
		if !yield(int64(i), id) {
			return
		}
	}
}

// ChunkAt returns the first chunk of a file from a position on, or 0, in O(log n).
func (n *Inode) ChunkAt(position int64) (id dfs.ChunkID) {
	switch {
	case position < 0 || position >= n.Size: // outside the file
	case n.Mapped():
		n.rare.extents.Ascend(dfs.Extent{Offset: position + 1}, func(e dfs.Extent) bool {
			id = e.Chunk
			return false
		})
	case position >= int64(n.ChunkCount()): // behind the end of a plain list
	case n.hasList():
		id = n.rootPage().chunkAt(int(position))
	default:
		id = n.Chunks()[position]
	}
	return id
}

// PlainList returns the content as a list of whole chunks, and whether that is possible: the file must have no
// hole, use no chunk in part, and use none twice.
func (n *Inode) PlainList(sizes ChunkSizes) ([]dfs.ChunkID, bool) {
	if !n.Mapped() {
		return n.Chunks(), true
	}
	m := n.rare.extents
	if m.holes > 0 || m.Len() > dfs.MaxChunksPerFile {
		return nil, false
	}
	for e := range m.Scan {
		if e.Length != sizes(e.Chunk) {
			return nil, false
		}
	}
	ids := m.chunks()
	return ids, len(slices.Compact(slices.Sorted(slices.Values(ids)))) == len(ids)
}

// Layout is a version that also changes when compaction moves the same bytes into other chunks.
// Whoever names chunks by their positions must go by it.
func (n *Inode) Layout() uint64 {
	if n == nil {
		return 0
	}
	return cmp.Or(n.getMore().layout, n.Version())
}

// SetLayout is for an inode that is in no tree. SetVersion undoes it.
func (n *Inode) SetLayout(layout uint64) {
	m := n.getMore()
	m.layout = layout
	n.setMore(m)
}

// GrownFrom returns a version since which the file has only grown at its end, or 0. A reader of
// any version from that on finds its bytes in the present one.
func (n *Inode) GrownFrom() uint64 { return n.getMore().grownFrom }

// fragmentTable finds, by ID, the present files that compaction has to look at.
type fragmentTable struct{ byID ordered.Map[uint64, *Inode] }

func newFragmentTable() fragmentTable { return fragmentTable{ordered.NewMap[uint64, *Inode]()} }

func (ft fragmentTable) copy() fragmentTable { return fragmentTable{ft.byID.Copy()} }

// fewChunks is how many short chunks a plain file may have before it counts as fragmented, beyond
// four for each chunk size of bytes: deduplication cuts a little over three.
const fewChunks = 16

func (n *Inode) fragmented() bool {
	if n.rare == nil || n.Directory || n.Parent == Discarded || n.Parent == Staged {
		return false
	}
	return n.Mapped() || int64(n.ChunkCount()) > fewChunks+4*n.Size/max(1, int64(n.ChunkSize))
}

func (ft fragmentTable) add(n *Inode) {
	if n.fragmented() {
		ft.byID.Set(n.ID, n)
	}
}

func (ft fragmentTable) remove(n *Inode) {
	if n.fragmented() {
		ft.byID.Delete(n.ID)
	}
}

// Fragmented returns the file with an ID if it has an extent map or many short chunks, else nil.
func (t *Tree) Fragmented(id uint64) *Inode {
	n, ok := t.fragments.byID.Get(id)
	if !ok {
		return nil
	}
	if _, root := t.whereabouts(n.Parent); root == Discarded && !n.Linked() { // Purge may have cut its list short
		return nil
	}
	return t.links.first(n)
}

// AllFragmented calls fn with each such file, until it returns false.
func (t *Tree) AllFragmented(fn func(*Inode) bool) { document.Values(t.fragments.byID.Scan)(fn) }

// contentRecord is what a record in files.json says of edits and links.
type contentRecord struct {
	mapped            bool
	extents           []dfs.Extent
	layout, grownFrom uint64
	linked            bool
	links             uint16
}

// of fills r from an inode that is to be written. The extents of a packed list are written with its pages instead.
func (r *contentRecord) of(n *Inode) {
	m := n.getMore()
	*r = contentRecord{n.Mapped() && n.rootPage() == nil, r.extents[:0], m.layout, m.grownFrom, m.linked, m.links}
	if r.mapped {
		r.extents = slices.AppendSeq(r.extents, n.rare.extents.Scan)
	}
}

func (r *contentRecord) code(x *document.Coder) {
	document.SomeBool(x, "mapped", &r.mapped)
	document.List(x, "extents", &r.extents, codeExtent)
	document.SomeNumber(x, "layout", &r.layout, math.MaxUint64)
	document.SomeNumber(x, "grown_from", &r.grownFrom, math.MaxUint64)
	document.SomeBool(x, "linked", &r.linked)
	document.SomeNumber(x, "links", &r.links, dfs.MaxLinks)
}

func codeExtent(e *dfs.Extent, x *document.Coder) {
	for x.Fields() {
		document.Number(x, "offset", &e.Offset, MaxFileSize)
		document.Number(x, "length", &e.Length, dfs.MaxChunkSize)
		document.ID(x, "chunk", &e.Chunk)
		document.SomeNumber(x, "skip", &e.Skip, dfs.MaxChunkSize)
	}
}

// complete stores the fields that were read in n, and validates them. All other fields of n must be set
// already.
func (r *contentRecord) complete(n *Inode) error {
	if r.layout != 0 || r.grownFrom != 0 || r.linked {
		m := n.getMore()
		m.layout, m.grownFrom, m.linked, m.links = r.layout, r.grownFrom, r.linked, r.links
		n.setMore(m)
	}
	switch {
	// A directory has neither extents nor links, and a file has either a plain list or extents.
	case n.Directory && (r.mapped || r.linked), r.mapped && n.ChunkCount() > 0, !r.mapped && len(r.extents) > 0:
		return errors.New("it has extents or links that it cannot have")
	case !r.mapped: // a plain list is complete already
		return nil
	}
	set := newExtentSet()
	m, end := &extentMap{extentList: set, holes: n.Size}, int64(0)
	for _, e := range r.extents {
		if e.Length == 0 || e.Offset < end || e.End() > n.Size {
			return errors.New("its extents overlap, or lie beyond its end")
		}
		set.Load(e)
		m.holes, end = m.holes-int64(e.Length), e.End()
	}
	n.setExtents(m)
	return nil
}

func (n *Inode) setExtents(m *extentMap) {
	r := n.getRare()
	n.only[0], r.chunks, r.extents = 0, nil, m
	n.setRare(r)
}
