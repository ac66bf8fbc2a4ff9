package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ReserveChunks makes a pool: Count chunk IDs, from which PutFile makes files of one chunk. Like an upload, a pool
// is open until it expires, or until all its chunks are in files. Using it does not postpone its expiry.
type ReserveChunks struct {
	Count int
}

func (c *ReserveChunks) code(x *codec.Coder) {
	codec.UpTo(x, &c.Count, dfs.MaxChunksPerAllocation)
}

func (c *ReserveChunks) apply(tx *transaction) (Result, error) {
	if c.Count < 1 || c.Count > dfs.MaxChunksPerAllocation {
		return Result{}, dfs.Errorf(dfs.Invalid, "%d chunks cannot be reserved at once: ask for 1 to %d", c.Count, dfs.MaxChunksPerAllocation)
	}
	if !tx.mayReserve(c.Count) {
		return Result{}, dfs.Errorf(dfs.OverLimit, "%d chunks are reserved for small files and in none yet; no more than %d can be", tx.store.Open.Pooled, upload.MaxPooled)
	}
	id, first := tx.store.Reserve(tx.now(), c.Count)
	return Result{Upload: id, First: first, Count: c.Count}, nil
}

// PutFile writes a small file in one step, and makes its missing parents. The content is one chunk of a pool or, if
// Pool is 0, empty.
type PutFile struct {
	Path        dfs.Path
	Replication int
	ChunkSize   int64
	Overwrite   bool
	Pool        dfs.UploadID
	// Base is the version that was at Path when the chunk was handed out, or 0 for none. Any other version there is a
	// Conflict. An empty file has no chunk, and so no such check.
	Base       uint64
	Chunk      StoredChunk     // unused for an empty file
	Conditions *dfs.Conditions // from level 4 on: in place of Base
}

func (c *PutFile) code(x *codec.Coder) {
	x.Path(&c.Path)
	x.Small(&c.Replication)
	x.Int(&c.ChunkSize)
	x.Bool(&c.Overwrite)
	x.UploadID(&c.Pool)
	if c.Pool != 0 {
		x.Uint(&c.Base)
		c.Chunk.Code(x)
	}
	codec.Tail(x, NamespaceLevel, &c.Conditions, (*codec.Coder).Conditions)
}

func (c *PutFile) tailLevel() uint64 { return levelOfConditions(c.Conditions) }

func (c *PutFile) permit(v View) error {
	return v.committing(c.Conditions).authorizeWrite(c.Path, c.Overwrite, c.Conditions)
}

func (c *PutFile) grows() bool { return true }

func (c *PutFile) settleACL(tx *transaction) error { return tx.settleWrite(c.Path, c.Conditions) }

func (c *PutFile) apply(tx *transaction) (Result, error) { return c.put(tx, false) }

// put applies the command. If ownReplication is set, the user has chosen the replication, and storage policies will
// not change it.
func (c *PutFile) put(tx *transaction, ownReplication bool) (Result, error) {
	if err := checkFile(c.Path, c.Replication, c.ChunkSize); err != nil {
		return Result{}, err
	}
	d, err := tx.destination(c.Path, c.Overwrite, c.Conditions)
	if err != nil {
		return Result{}, err
	}
	content := payload{replication: c.Replication, chunkSize: c.ChunkSize}
	if c.Pool != 0 {
		if err := c.checkChunk(tx, d.Old.Version()); err != nil {
			return Result{}, err
		}
		content.size = tx.store.Length(&c.Chunk)
		content.chunks = 1
	}
	if err := tx.draft(&d, content); err != nil { // build the file's record, and check the quotas
		return Result{}, err
	}
	// Validation ends here, and the changes begin.
	var sealed []dfs.ChunkID
	if c.Pool != 0 {
		sealed = tx.store.Put(tx.now(), c.Pool, &c.Chunk)
	}
	d.chooseReplication(ownReplication)
	return tx.publish(&d, sealed), nil
}

// checkChunk makes sure that the chunk can become the file. The version at the path now is current, or 0 for none.
func (c *PutFile) checkChunk(tx *transaction, current uint64) error {
	if !tx.isReserved(c.Pool, c.Chunk.ID) {
		return dfs.Errorf(dfs.Conflict, "chunk %s is not reserved any more: a file has it, or the reservation has expired; upload the file again", c.Chunk.ID)
	}
	if c.Conditions == nil && current != c.Base {
		return dfs.Errorf(dfs.Conflict, "%s was changed by someone else during the upload; look at it, then upload again", c.Path)
	}
	return tx.store.CheckStored(&c.Chunk, c.Replication, c.ChunkSize)
}

// isReserved tells whether a chunk still belongs to a pool, and that pool is open.
func (tx *transaction) isReserved(pool dfs.UploadID, id dfs.ChunkID) bool {
	known, ok := tx.store.Chunks.Get(id)
	return ok && known.Upload == pool && tx.store.Open.PoolOpen(pool)
}
