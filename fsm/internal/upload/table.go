package upload

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Table is the open uploads and pools. Its fields are for the packages of the state, which keep
// them in step with the chunks.
type Table struct {
	Next     dfs.UploadID // the next ID, of uploads and pools alike
	Uploads  ordered.Map[dfs.UploadID, *Upload]
	Pools    ordered.Map[dfs.UploadID, *Pool]
	Promised int // chunks of open uploads that no node holds
	Pooled   int // chunks left in pools
	Sealed   int // chunks that open uploads have sealed (see doc.go), or claimed for deduplication
}

// NewTable returns a Table in which nothing is open.
func NewTable() Table {
	return Table{Next: 1, Uploads: ordered.NewMap[dfs.UploadID, *Upload](), Pools: ordered.NewMap[dfs.UploadID, *Pool]()}
}

// Copy returns a Table that later changes of t do not reach, in O(1).
func (t Table) Copy() Table {
	t.Uploads, t.Pools = t.Uploads.Copy(), t.Pools.Copy()
	return t
}

// Get returns an open upload, or why there is none.
func (t *Table) Get(id dfs.UploadID) (*Upload, error) {
	u, ok := t.Uploads.Get(id)
	if !ok {
		return nil, Gone(id)
	}
	return u, nil
}

// Promise adds delta to the Promised counters of an open upload and of the table. delta is -1 when a chunk of the
// upload gets its first replica, and 1 when a chunk loses its last. Promise does nothing if the upload is not open.
func (t *Table) Promise(id dfs.UploadID, delta int) {
	u, ok := t.Uploads.Get(id)
	if !ok {
		return
	}
	changed := *u
	changed.Promised += delta
	t.Promised += delta
	t.Uploads.Set(id, &changed)
}

// End takes an upload out of those that are open.
func (t *Table) End(id dfs.UploadID, u *Upload) {
	t.Uploads.Delete(id)
	t.Promised -= u.Promised
}

// Summaries calls fn with each open upload, and then with each open pool.
func (t *Table) Summaries(fn func(Summary)) {
	t.Uploads.Scan(func(id dfs.UploadID, u *Upload) bool {
		fn(Summary{ID: id, Touched: u.Touched, Chunks: len(u.Allocated), Sealed: len(u.Sealed), Stored: len(u.Allocated) - u.Promised})
		return true
	})
	t.Pools.Scan(func(id dfs.UploadID, p *Pool) bool {
		fn(Summary{ID: id, Pool: true, Touched: p.Touched, Chunks: p.Reserved})
		return true
	})
}

// PoolOpen tells whether PutFile may use chunks of the pool.
func (t *Table) PoolOpen(id dfs.UploadID) bool {
	_, open := t.Pools.Get(id)
	return open
}

// Unused tells whether no file and no open upload or pool refers to c. An unused chunk is safe to delete, because
// it can never be used again. To commit it would need its upload or pool, and those are never reopened. To share it
// with another file would need an existing reference.
func (t *Table) Unused(c *chunk.Chunk) bool {
	if c.Refs > 0 {
		return false
	}
	_, open := t.Uploads.Get(c.Upload)
	if !open {
		_, open = t.Pools.Get(c.Upload)
	}
	return !open
}
