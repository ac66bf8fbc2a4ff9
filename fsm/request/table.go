package request

import (
	"hash/maphash"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// pageCount is how many pages (hash buckets) a table has. A full table has about 128 requests in each page.
const pageCount = 1 << 10

// table is a hash table of the remembered requests, by ID. Each change of the namespace looks up a new ID, adds
// it, and deletes the oldest. Each of these steps touches one page, whereas a B-tree of strings would be
// descended three times. A copy of the table shares the pages, and a shared page is cloned before it is changed.
//
// Nothing depends on the order within the table, so each process has a random hash seed. Callers therefore
// cannot choose IDs that crowd one page.
type table struct {
	seed  maphash.Seed
	pages []*page // by the low bits of the hash; nil when empty
	count int
	owner *pageOwner // pages with another owner are shared with a copy
}

// page holds requests in no order.
type page struct {
	owner *pageOwner
	tags  []uint32 // the high 32 bits of the hash of each row, which spare most comparisons of IDs
	rows  []*Response
}

func newTable() *table {
	return &table{seed: maphash.MakeSeed(), pages: make([]*page, pageCount), owner: new(pageOwner)}
}

// Copy returns a table that later changes of t do not reach. Not safe beside any
// other use of t.
func (t *table) Copy() *table {
	c := *t
	c.pages = slices.Clone(t.pages)
	t.owner, c.owner = new(pageOwner), new(pageOwner) // neither table owns the existing pages any more
	return &c
}

// Len returns how many requests there are.
func (t *table) Len() int { return t.count }

// place returns the number of the page in which a request ID belongs, and the ID's tag.
func (t *table) place(id dfs.RequestID) (number int, tag uint32) {
	hash := maphash.String(t.seed, string(id))
	return int(hash % pageCount), uint32(hash >> 32)
}

// find returns where in the page a request lies, or -1.
func (p *page) find(id dfs.RequestID, tag uint32) int {
	if p == nil {
		return -1
	}
	for i, other := range p.tags {
		if other == tag && p.rows[i].ID == id {
			return i
		}
	}
	return -1
}

// Get returns the request with an ID.
func (t *table) Get(id dfs.RequestID) (*Response, bool) {
	number, tag := t.place(id)
	p := t.pages[number]
	if at := p.find(id, tag); at >= 0 {
		return p.rows[at], true
	}
	return nil, false
}

// Set stores r, and tells whether it has replaced a response with the same ID.
func (t *table) Set(r *Response) (replaced bool) {
	number, tag := t.place(r.ID)
	p := t.own(number)
	if at := p.find(r.ID, tag); at >= 0 {
		p.rows[at] = r
		return true
	}
	p.tags, p.rows = append(p.tags, tag), append(p.rows, r)
	t.count++
	return false
}

// Delete forgets the request with an ID.
func (t *table) Delete(id dfs.RequestID) {
	number, tag := t.place(id)
	at := t.pages[number].find(id, tag)
	if at < 0 {
		return
	}
	p := t.own(number)
	last := len(p.rows) - 1
	p.tags[at], p.rows[at] = p.tags[last], p.rows[last] // the last row fills the gap
	p.rows[last] = nil
	p.tags, p.rows = p.tags[:last], p.rows[:last]
	t.count--
}

// own returns a page that may be changed in place. It makes a missing page, and replaces a shared one by a copy.
func (t *table) own(number int) *page {
	p := t.pages[number]
	switch {
	case p == nil:
		p = &page{owner: t.owner}
	case p.owner != t.owner:
		p = &page{owner: t.owner, tags: slices.Clone(p.tags), rows: slices.Clone(p.rows)}
	}
	t.pages[number] = p
	return p
}

// pageOwner names the table that may change a page in place; only its address matters.
type pageOwner struct{ _ byte }
