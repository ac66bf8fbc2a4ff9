package chunk

import (
	"math/bits"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// pageBits is how many bits of a chunk's ID tell its place in a page. IDs come
// from a counter, so pages are full until files are deleted.
const (
	pageBits  = 6
	pageSlots = 1 << pageBits
)

// The bytes that a chunk takes in memory, in a page that may be half empty, and what a rareChunk adds with its lists.
const (
	chunkBytes = 80
	rareBytes  = 112
)

// Table holds the chunks by ID, in pages of neighbours. Like the trees, it
// is copied in O(1): a page that a copy may know is replaced when it changes,
// one that only this table knows is changed in place.
type Table struct {
	pages ordered.Map[uint64, *chunkPage] // by the high bits of the ID
	count int
	rare  int // chunks that have a rareChunk
	owner *pageOwner
}

// pageOwner is a name for what may change a page in place; only its address
// matters.
type pageOwner struct{ _ byte }

// chunkPage holds chunks whose IDs differ only in their low bits.
type chunkPage struct {
	owner   *pageOwner
	present uint64  // a bit for each slot that is taken
	chunks  []Chunk // of the taken slots only, in order
}

// NewTable returns a table without chunks.
func NewTable() *Table {
	return &Table{pages: ordered.NewMap[uint64, *chunkPage](), owner: new(pageOwner)}
}

// Copy returns a table that later changes of t do not reach. From then on
// neither changes the pages they share. Not safe beside any other use of t.
func (t *Table) Copy() *Table {
	t.owner = new(pageOwner)
	return &Table{pages: t.pages.Copy(), count: t.count, rare: t.rare, owner: new(pageOwner)}
}

// Len returns how many chunks there are.
func (t *Table) Len() int { return t.count }

// Bytes estimates the memory that the chunks take.
func (t *Table) Bytes() int64 { return int64(t.count)*chunkBytes + int64(t.rare)*rareBytes }

func (c *Chunk) rareCount() int {
	if c.rare == nil {
		return 0
	}
	return 1
}

func pageOf(id dfs.ChunkID) (page uint64, slot uint) {
	return uint64(id) >> pageBits, uint(id % pageSlots)
}

// find returns where in chunks the slot is, or would be, and whether it is taken.
func (p *chunkPage) find(slot uint) (at int, taken bool) {
	return bits.OnesCount64(p.present & (1<<slot - 1)), p.present&(1<<slot) != 0 // counts the taken slots below
}

// Get returns the chunk with an ID.
func (t *Table) Get(id dfs.ChunkID) (Chunk, bool) {
	number, slot := pageOf(id)
	if p, ok := t.pages.Get(number); ok {
		if at, taken := p.find(slot); taken {
			return p.chunks[at], true
		}
	}
	return Chunk{}, false
}

// Set puts the chunk in the place of the one with this ID, if any, and tells
// whether there was one.
func (t *Table) Set(id dfs.ChunkID, c Chunk) (replaced bool) {
	number, slot := pageOf(id)
	p, ok := t.pages.Get(number)
	if !ok {
		p = &chunkPage{owner: t.owner}
		t.pages.Load(number, p) // nearly always the last
	}
	p = t.own(number, p)
	at, taken := p.find(slot)
	t.rare += c.rareCount()
	if taken {
		t.rare -= p.chunks[at].rareCount()
		p.chunks[at] = c
		return true
	}
	if full := cap(p.chunks); len(p.chunks) == full {
		p.resize(min(pageSlots, max(4, 2*full))) // doubles, from 4 up to a whole page
	}
	p.chunks = slices.Insert(p.chunks, at, c)
	p.present |= 1 << slot
	t.count++
	return false
}

// Delete forgets the chunk.
func (t *Table) Delete(id dfs.ChunkID) {
	number, slot := pageOf(id)
	p, ok := t.pages.Get(number)
	if !ok {
		return
	}
	at, taken := p.find(slot)
	if !taken {
		return
	}
	t.count--
	t.rare -= p.chunks[at].rareCount()
	if len(p.chunks) == 1 {
		t.pages.Delete(number)
		return
	}
	p = t.own(number, p)
	p.chunks = slices.Delete(p.chunks, at, at+1)
	p.present &^= 1 << slot
	if len(p.chunks) <= cap(p.chunks)/4 { // a page that is three quarters empty frees half its memory
		p.resize(cap(p.chunks) / 2)
	}
}

// own returns a page that may be changed in place: p, or else a copy, which replaces p in the table.
func (t *Table) own(number uint64, p *chunkPage) *chunkPage {
	if p.owner == t.owner {
		return p
	}
	mine := &chunkPage{owner: t.owner, present: p.present, chunks: p.chunks}
	mine.resize(cap(p.chunks))
	t.pages.Set(number, mine)
	return mine
}

// resize moves the chunks to a place of their own with the given capacity.
func (p *chunkPage) resize(capacity int) {
	moved := make([]Chunk, len(p.chunks), capacity)
	copy(moved, p.chunks)
	p.chunks = moved
}

// Ascend calls fn with the chunks from an ID on, in order, until it returns
// false. fn must not change or keep the chunk, nor change the table.
func (t *Table) Ascend(from dfs.ChunkID, fn func(dfs.ChunkID, *Chunk) bool) {
	first, slot := pageOf(from)
	t.pages.Ascend(first, func(number uint64, p *chunkPage) bool {
		present, at := p.present, 0
		if number == first {
			at, _ = p.find(slot)
			present &^= 1<<slot - 1
		}
		for ; present != 0; present &= present - 1 { // clears the lowest bit
			id := dfs.ChunkID(number<<pageBits) + dfs.ChunkID(bits.TrailingZeros64(present))
			if !fn(id, &p.chunks[at]) {
				return false
			}
			at++
		}
		return true
	})
}

// Scan calls fn with all chunks in order, as Ascend.
func (t *Table) Scan(fn func(dfs.ChunkID, *Chunk) bool) { t.Ascend(0, fn) }

// Retain gives each of the chunks another reference. Neighbours share one search, so the
// largest file takes a few milliseconds.
func (t *Table) Retain(ids []dfs.ChunkID) {
	var p *chunkPage
	var current uint64
	for _, id := range ids {
		number, slot := pageOf(id)
		if p == nil || number != current {
			if p, _ = t.pages.Get(number); p == nil {
				continue
			}
			p, current = t.own(number, p), number
		}
		if at, taken := p.find(slot); taken && p.chunks[at].Refs < StuckRefs {
			p.chunks[at].Refs++
		}
	}
}
