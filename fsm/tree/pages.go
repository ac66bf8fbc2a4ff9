package tree

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Versions, snapshots, copies and hard links have chunk lists that are equal or nearly so. A long
// list of such a record is packed into a tree of pages, and equal pages are stored once. Page
// boundaries depend on the content, so an edit adds only the pages on its way to the root.
//
// Packing changes the representation only: a packed record still holds each of its chunks. Owning
// pages are the exception; see pageowners.go.

const (
	longestUnpacked   = 32 // a list with at most this many entries is not packed
	mostUnpackedLinks = 4  // a file with more names is packed again after each edit

	// A page ends after minPage entries at the earliest, then with a chance of one in 1<<boundaryBits.
	minPage      = 8
	maxPage      = 64
	boundaryBits = 4

	pageBytes = 240 // of memory for a page and its row in the table, without its entries
)

// The values of page.owning, as arguments of pack.
const owningPages, ordinaryPages = true, false

// page is part of a packed list. Exactly one of its three lists is not empty. It never changes once it is sealed.
type page struct {
	chunks   []dfs.ChunkID
	extents  []dfs.Extent
	children []*page
	owning   bool // see pageowners.go; the same in all pages of a list

	key         string // its height, then a hash of its content: children sort before parents
	count       int    // of chunks or extents below it
	end, stored int64  // where its last extent ends, and the bytes of all; 0 in a plain list
}

// summarize computes count, end and stored from the entries, and returns p.
func (p *page) summarize() *page {
	p.count, p.end, p.stored = len(p.chunks)+len(p.extents), 0, 0
	for _, e := range p.extents {
		p.end = e.End()
		p.stored += int64(e.Length)
	}
	for _, child := range p.children {
		p.count += child.count
		p.end = child.end
		p.stored += child.stored
	}
	return p
}

// seal computes the key and the sums of a page. The page must not change afterwards.
func (p *page) seal() *page {
	text := make([]byte, 0, 2048) // what is hashed
	if p.owning {
		text = append(text, maxPage+1) // a marker: any other text begins with a length of at most maxPage
	}
	text = append(text, byte(len(p.chunks)), byte(len(p.extents)))
	height := byte(0)
	for _, id := range p.chunks {
		text = binary.AppendUvarint(text, uint64(id))
	}
	for _, e := range p.extents {
		for _, field := range [...]uint64{uint64(e.Offset), uint64(e.Chunk), uint64(e.Skip), uint64(e.Length)} {
			text = binary.AppendUvarint(text, field)
		}
	}
	for _, child := range p.children {
		text = append(text, child.key...)
		height = max(height, child.height()+1)
	}
	sum := sha256.Sum256(text)
	sum[0] = height
	p.key = string(sum[:])
	return p.summarize()
}

func (p *page) height() byte { return p.key[0] }

// plain tells whether the page lists whole chunks, and not extents.
func (p *page) plain() bool { return p.end == 0 }

func (p *page) bytes() int64 {
	return int64(pageBytes + 8*len(p.chunks) + 24*len(p.extents) + 8*len(p.children)) // IDs, extents, pointers
}

// walk visits the entries of the pages that enter accepts, and returns false if visit did. An entry
// of a plain list has only its chunk.
func (p *page) walk(enter func(*page) bool, visit func(dfs.Extent) bool) bool {
	if !enter(p) {
		return true
	}
	for _, id := range p.chunks {
		if !visit(dfs.Extent{Chunk: id}) {
			return false
		}
	}
	for _, e := range p.extents {
		if !visit(e) {
			return false
		}
	}
	for _, child := range p.children {
		if !child.walk(enter, visit) {
			return false
		}
	}
	return true
}

// Len implements extentList.
func (p *page) Len() int { return p.count }

// Scan implements extentList.
func (p *page) Scan(visit func(dfs.Extent) bool) { p.walk(func(*page) bool { return true }, visit) }

// Ascend implements extentList.
func (p *page) Ascend(from dfs.Extent, visit func(dfs.Extent) bool) {
	reachesFrom := func(below *page) bool { return below.end >= from.End() }
	p.walk(reachesFrom, func(e dfs.Extent) bool { return e.End() < from.End() || visit(e) })
}

// chunkAt returns an entry of a plain list.
func (p *page) chunkAt(index int) dfs.ChunkID {
	for _, child := range p.children {
		if index < child.count {
			return child.chunkAt(index)
		}
		index -= child.count
	}
	return p.chunks[index]
}

// rootPage returns nil unless the file's list is packed.
func (n *Inode) rootPage() *page {
	if n.rare == nil || n.rare.extents == nil {
		return nil
	}
	root, _ := n.rare.extents.extentList.(*page)
	return root
}

func (n *Inode) setRootPage(root *page) {
	m := &extentMap{extentList: root, plain: root.plain()}
	if m.plain {
		m.offsets = newOffsetIndex(root.count)
	} else {
		m.holes = n.Size - root.stored
	}
	n.setExtents(m)
}

// pageTable has exactly the pages that can be reached from a record, present or past.
type pageTable struct {
	enabled bool // long lists are packed
	owning  bool // edits in versioned buckets make owning pages
	byKey   ordered.Map[string, pageRow]
	bytes   int64
}

type pageRow struct {
	*page
	refs int // from parents and records
}

func newPageTable() pageTable { return pageTable{byKey: ordered.NewMap[string, pageRow]()} }

func (pt pageTable) copy() pageTable {
	pt.byKey = pt.byKey.Copy()
	return pt
}

// SharePages has long chunk lists packed from now on.
func (t *Tree) SharePages() { t.pages.enabled = true }

// retain adds a reference to the root page of n, if any. Unlike Tree.retainPages it retains no chunks. It is for a
// record whose owning pages hold their chunks already: it is read from a snapshot of the state, or another record
// has the same pages.
func (pt *pageTable) retain(n *Inode) { pt.changeRefs(n.rootPage(), 1, func(*page) {}) }

// changeRefs adds change, which is 1 or -1, to the references to a page, which may be nil. If the page thereby
// enters or leaves the table, it is passed to moved, and its children get the same change.
func (pt *pageTable) changeRefs(p *page, change int, moved func(*page)) {
	if p == nil {
		return
	}
	row, known := pt.byKey.Get(p.key)
	if !known {
		row.page = p
	}
	row.refs += change
	unused := row.refs == 0
	if unused {
		pt.byKey.Delete(p.key)
	} else {
		pt.byKey.Set(p.key, row)
	}
	if unused || !known {
		pt.bytes += int64(change) * p.bytes()
		moved(p)
		for _, child := range p.children {
			pt.changeRefs(child, change, moved)
		}
	}
}

// packed returns a copy of n with a packed list, or n itself if its list needs no packing. The table does not change.
func (pt *pageTable) packed(n *Inode) *Inode {
	if !pt.enabled || n.ChunkCount() <= longestUnpacked || n.rootPage() != nil {
		return n
	}
	c := *n
	c.setRootPage(pt.pack(n, ordinaryPages))
	return &c
}

// pack builds a tree of pages for the list of n, from the leaves up, and returns its root. owning may be set only
// for an extent map.
func (pt *pageTable) pack(n *Inode, owning bool) *page {
	var level []*page
	if n.Mapped() {
		extents := slices.AppendSeq(make([]dfs.Extent, 0, n.ChunkCount()), n.rare.extents.Scan)
		identity := func(e dfs.Extent) uint64 { return uint64(e.Chunk) + uint64(e.Offset) }
		build := func(part []dfs.Extent) *page { return pt.intern(page{extents: part, owning: owning}) }
		level = paginate(extents, identity, build)
	} else {
		identity := func(id dfs.ChunkID) uint64 { return uint64(id) }
		build := func(part []dfs.ChunkID) *page { return pt.intern(page{chunks: part}) }
		level = paginate(n.Chunks(), identity, build)
	}
	for len(level) > 1 {
		identity := func(p *page) uint64 { return binary.LittleEndian.Uint64([]byte(p.key)) }
		build := func(part []*page) *page { return pt.intern(page{children: part, owning: owning}) }
		level = paginate(level, identity, build)
	}
	return level[0]
}

// intern returns the known page with the entries of p, or a new one with its own copy of them.
func (pt *pageTable) intern(p page) *page {
	p.seal()
	if row, known := pt.byKey.Get(p.key); known {
		return row.page
	}
	p.chunks = slices.Clone(p.chunks)
	p.extents = slices.Clone(p.extents)
	p.children = slices.Clone(p.children)
	return new(p)
}

// paginate cuts entries into pages. A hash of each entry's identity decides whether a page ends there, so that
// similar lists are cut at the same entries. The rule is part of the state machine, and cannot change.
func paginate[T any](entries []T, identity func(T) uint64, build func([]T) *page) (pages []*page) {
	const multiplier = 0x9e3779b97f4a7c15 // 2^64 divided by the golden ratio
	start := 0
	for i, entry := range entries {
		hash := identity(entry) * multiplier
		hash = (hash ^ hash>>32) * multiplier
		length := i + 1 - start
		boundary := length >= minPage && hash>>(64-boundaryBits) == 0
		if boundary || length == maxPage || i == len(entries)-1 {
			pages = append(pages, build(entries[start:i+1]))
			start = i + 1
		}
	}
	return pages
}

// Visited remembers which pages a walk over many records has seen, so that a shared page is visited only once
// for each group. The caller chooses the groups.
type Visited[Group comparable] map[visitedPage[Group]]bool

type visitedPage[Group comparable] struct {
	*page
	group Group
}

// Rest calls visit with the extents of a file, but skips the pages that an earlier call has visited for the
// same group. An entry of a plain list has only its chunk.
func (v Visited[Group]) Rest(n *Inode, group Group, visit func(dfs.Extent) bool) {
	switch root := n.rootPage(); {
	case root != nil:
		root.walk(func(p *page) bool {
			key := visitedPage[Group]{p, group}
			seen := v[key]
			v[key] = true
			return !seen
		}, visit)
	case n.Mapped():
		n.rare.extents.Scan(visit)
	default:
		for _, id := range n.Chunks() {
			if !visit(dfs.Extent{Chunk: id}) {
				return
			}
		}
	}
}

// CountHolders counts the references that the tree should have to each chunk. unpacked has one entry for each
// reference from an unpacked list. packed has the number of references from packed lists, by chunk. It looks at
// each page once, parents before children, and hands the counts down.
func (t *Tree) CountHolders() (unpacked []dfs.ChunkID, packed map[dfs.ChunkID]uint32) {
	uses := make(map[string]uint32) // by page key: how often the page occurs in the lists of all files
	for h := range t.Holdings {
		if root := h.rootPage(); root != nil {
			uses[root.key]++
		} else {
			unpacked = append(unpacked, h.Chunks()...)
		}
	}
	var pages []*page
	for _, row := range t.pages.byKey.Scan {
		pages = append(pages, row.page)
	}
	packed = make(map[dfs.ChunkID]uint32)
	for _, p := range slices.Backward(pages) {
		count := uses[p.key]
		for _, child := range p.children {
			uses[child.key] += count
		}
		if p.owning {
			count = min(count, 1) * leafRefs // an owning leaf holds its chunks itself, however many records share it
		}
		if p.height() == 0 {
			for e := range p.Scan {
				packed[e.Chunk] += count
			}
		}
	}
	return unpacked, packed
}
