package chunk

import (
	"math/bits"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// pageBits is how many low bits of a chunk's ID select its slot in a page. IDs come
// from a counter, so pages are full until files are deleted.
const (
	pageBits  = 6
	pageSlots = 1 << pageBits
)

// Estimates of memory, for Bytes.
const (
	chunkBytes = 80  // of a chunk, in a page that may be half empty
	rareBytes  = 112 // of a rareChunk with its lists
)

// Table holds the chunks by ID, in pages of neighbouring IDs. It is copied in O(1), because pages are copied on
// write: a table changes a page in place only if it owns the page, and otherwise clones the page first.
type Table struct {
	pages ordered.Map[uint64, *chunkPage] // by the high bits of the ID
	count int
	rare  int // chunks that have a rareChunk
	owner *pageOwner
}

// pageOwner identifies the table that may change a page in place. Only its address matters; the byte makes that
// address unique.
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

// Copy returns an independent copy of t. Both tables get a new owner, so that neither changes the shared pages in
// place. Copy writes to t, so it must not run concurrently with any other use of t.
func (t *Table) Copy() *Table {
	t.owner = new(pageOwner)
	return &Table{pages: t.pages.Copy(), count: t.count, rare: t.rare, owner: new(pageOwner)}
}

// Len returns how many chunks there are.
func (t *Table) Len() int { return t.count }

// Bytes estimates the memory that the chunks take.
func (t *Table) Bytes() int64 { return int64(t.count)*chunkBytes + int64(t.rare)*rareBytes }

// rareCount returns what the chunk adds to Table.rare.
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
	bit := uint64(1) << slot
	takenBelow := bits.OnesCount64(p.present & (bit - 1))
	return takenBelow, p.present&bit != 0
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

// Set stores a chunk under an ID, and tells whether it has replaced another chunk.
func (t *Table) Set(id dfs.ChunkID, c Chunk) (replaced bool) {
	number, slot := pageOf(id)
	p, ok := t.pages.Get(number)
	if !ok {
		p = &chunkPage{owner: t.owner}
		t.pages.Load(number, p) // Load is a Set that is faster for the last page, which this nearly always is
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

// resize copies the chunks into a new array with the given capacity.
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
		present := p.present // the slots that are left to visit
		at := 0              // the index in p.chunks of the lowest of these slots
		if number == first { // skip the slots below from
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

// Retain adds one reference to each of the chunks, and skips unknown IDs. Successive IDs in the same page share one
// lookup, so even the largest file takes only a few milliseconds.
func (t *Table) Retain(ids []dfs.ChunkID) {
	var p *chunkPage   // the page of the previous ID, or nil
	var current uint64 // the number of p
	for _, id := range ids {
		number, slot := pageOf(id)
		if p == nil || number != current {
			p, _ = t.pages.Get(number)
			if p == nil {
				continue
			}
			p = t.own(number, p)
			current = number
		}
		if at, taken := p.find(slot); taken && p.chunks[at].Refs < StuckRefs {
			p.chunks[at].Refs++
		}
	}
}
