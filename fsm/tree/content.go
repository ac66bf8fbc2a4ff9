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

// extentList holds extents in the order of their ends. It is an ordered.Set, or the root page of a packed list.
type extentList interface {
	Len() int
	Scan(visit func(dfs.Extent) bool)
	Ascend(from dfs.Extent, visit func(dfs.Extent) bool)
}

// endingAfter returns the search key with which Ascend begins at the first extent that ends after offset.
func endingAfter(offset int64) dfs.Extent { return dfs.Extent{Offset: offset + 1} }

// extentMap holds the extents of a file, which do not overlap. A long plain list uses the type too, with plain
// set, to hold its pages and its offset index. The extentMap of an inode is never changed.
type extentMap struct {
	extentList              // nil for a plain list that is not packed, whose chunks are in rare.chunks
	holes      int64        // bytes of the file that no extent covers
	plain      bool         // the content is a plain list, so the entries have only their Chunk set
	offsets    *offsetIndex // of a long plain list, else nil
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

// Extents calls fn with the extents that end after the offset from, until fn returns false. Each chunk of a plain
// list comes as one extent.
func (n *Inode) Extents(from int64, sizes ChunkSizes, fn func(dfs.Extent) bool) {
	if n.Mapped() {
		n.rare.extents.Ascend(endingAfter(from), fn)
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

// ChunkAt returns the chunk at a position that Positions has yielded, in O(log n). For a position in a hole it
// returns the next chunk. It returns 0 if there is none.
func (n *Inode) ChunkAt(position int64) (id dfs.ChunkID) {
	switch {
	case position < 0 || position >= n.Size: // outside the file
	case n.Mapped():
		n.rare.extents.Ascend(endingAfter(position), func(e dfs.Extent) bool {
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
	sorted := slices.Sorted(slices.Values(ids))
	allDistinct := len(slices.Compact(sorted)) == len(ids)
	return ids, allDistinct
}

// Layout returns a number that changes with the Version, and also when compaction moves the same bytes into other
// chunks. A position in the list of chunks is valid only for one Layout.
func (n *Inode) Layout() uint64 {
	if n == nil {
		return 0
	}
	return cmp.Or(n.getMore().layout, n.Version())
}

// SetLayout sets the Layout of an inode that is not in a tree. SetVersion resets the Layout to the Version.
func (n *Inode) SetLayout(layout uint64) {
	m := n.getMore()
	m.layout = layout
	n.setMore(m)
}

// GrownFrom returns a version since which the file has only grown at its end, or 0. A reader of that version,
// or of a later one, finds all its bytes unchanged in the present version.
func (n *Inode) GrownFrom() uint64 { return n.getMore().grownFrom }

// fragmentTable finds, by ID, the present files that compaction has to look at.
type fragmentTable struct{ byID ordered.Map[uint64, *Inode] }

func newFragmentTable() fragmentTable { return fragmentTable{ordered.NewMap[uint64, *Inode]()} }

func (ft fragmentTable) copy() fragmentTable { return fragmentTable{ft.byID.Copy()} }

// fewChunks is how many chunks a plain file may have in excess before it counts as fragmented.
const fewChunks = 16

// fragmented tells whether compaction has to look at n: it has an extent map, or too many chunks for its size.
func (n *Inode) fragmented() bool {
	if n.rare == nil || n.Directory || n.Parent == Discarded || n.Parent == Staged {
		return false
	}
	// Four chunks for each ChunkSize of bytes are normal, because deduplication cuts a little over three.
	normalCount := 4 * n.Size / max(1, int64(n.ChunkSize))
	return n.Mapped() || int64(n.ChunkCount()) > normalCount+fewChunks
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
	// Leave out a file in a deleted directory, unless it has other names: Purge may have cut its list short.
	if _, root := t.whereabouts(n.Parent); root == Discarded && !n.Linked() {
		return nil
	}
	return t.links.first(n)
}

// AllFragmented calls fn with each file that has an extent map or many short chunks, until fn returns false.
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
	*r = contentRecord{
		mapped: n.Mapped() && n.rootPage() == nil, extents: r.extents[:0],
		layout: m.layout, grownFrom: m.grownFrom, linked: m.linked, links: m.links,
	}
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
	directoryAsFile := n.Directory && (r.mapped || r.linked)
	bothForms := r.mapped && n.ChunkCount() > 0
	strayExtents := !r.mapped && len(r.extents) > 0
	if directoryAsFile || bothForms || strayExtents {
		return errors.New("it has extents or links that it cannot have")
	}
	if !r.mapped { // a plain list is complete already
		return nil
	}
	set := newExtentSet()
	m := &extentMap{extentList: set, holes: n.Size}
	var end int64 // of the previous extent
	for _, e := range r.extents {
		if e.Length == 0 || e.Offset < end || e.End() > n.Size {
			return errors.New("its extents overlap, or lie beyond its end")
		}
		set.Load(e)
		m.holes -= int64(e.Length)
		end = e.End()
	}
	n.setExtents(m)
	return nil
}

// setExtents makes m the content of n, in place of any plain list.
func (n *Inode) setExtents(m *extentMap) {
	n.only[0] = 0
	r := n.getRare()
	r.chunks, r.extents = nil, m
	n.setRare(r)
}
