package upload

import (
	"math"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Code writes the uploads and pools into a snapshot, or reads them into an empty Table.
func (t *Table) Code(x *document.Coder) {
	x.Section("uploads", func() {
		t.Uploads.Scan(func(id dfs.UploadID, u *Upload) bool {
			r := record{id: id, Upload: *u}
			r.code(x)
			return x.Good()
		})
		t.Pools.Scan(func(id dfs.UploadID, p *Pool) bool {
			r := record{id: id, Touched: p.Touched, pool: *p}
			r.code(x)
			return x.Good()
		})
	}, func() error {
		r := new(record)
		if r.code(x); !x.Good() {
			return nil // x has the fault
		}
		return t.take(r)
	})
}

// record is an upload or a pool. It is a pool exactly if pool.Reserved is not 0. The fields of the other kind are
// zero, except that a pool stores its time in Upload.Touched.
type record struct {
	id dfs.UploadID
	Upload
	pool Pool
}

func (r *record) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "id", &r.id)
		document.SomeNumber(x, "parent", &r.Parent, math.MaxUint64)
		document.SomeText(x, "name", &r.Name)
		document.Path(x, "late", &r.Late)
		document.SomeText(x, "object", &r.Object)
		document.SomeNumber(x, "base", &r.Base, math.MaxUint64)
		document.SomeBool(x, "overwrite", &r.Overwrite)
		document.SomeText(x, "key", &r.Key)
		document.SomeNumber(x, "replication", &r.Replication, dfs.MaxReplication)
		document.SomeNumber(x, "chunk_size", &r.ChunkSize, dfs.MaxChunkSize)
		document.Int(x, "touched_ms", &r.Touched)
		document.List(x, "allocated", &r.Allocated, (*Allocation).code)
		document.IDs(x, "sealed", &r.Sealed)
		document.IDs(x, "claimed", &r.Claimed)
		document.SomeBool(x, "dedup", &r.Dedup)
		document.SomeBool(x, "own_replication", &r.OwnReplication)
		document.SomeNumber(x, "size", &r.Size, tree.MaxFileSize)
		document.ID(x, "first", &r.pool.First)
		document.SomeNumber(x, "reserved", &r.pool.Reserved, dfs.MaxChunksPerAllocation)
		document.SomeNumber(x, "left", &r.pool.Left, dfs.MaxChunksPerAllocation)
	}
}

func (a *Allocation) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "id", &a.ID)
		document.Numbers(x, "targets", &a.Targets, chunk.MaxNodes-1)
	}
}

// take puts a record that was read into the table.
func (t *Table) take(r *record) error {
	var twice bool
	switch {
	case r.id == 0:
		return document.ErrNoID
	case r.pool.Reserved > 0:
		p := r.pool
		p.Touched = r.Touched
		_, twice = t.Pools.Load(r.id, &p)
	default:
		u := r.Upload
		_, twice = t.Uploads.Load(r.id, &u)
	}
	if twice {
		return document.ErrTwice
	}
	return nil
}
