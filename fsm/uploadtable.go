package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// uploadTable is the open uploads and pools of a State.
type uploadTable struct {
	nextUpload dfs.UploadID // of uploads and pools alike
	uploads    ordered.Map[dfs.UploadID, *upload]
	pools      ordered.Map[dfs.UploadID, *pool]
	promised   int // chunks of open uploads that no node holds
	pooled     int // chunks left in pools
	sealed     int // chunks that open uploads have named or adopted
}

func newUploadTable() uploadTable {
	return uploadTable{nextUpload: 1, uploads: ordered.NewMap[dfs.UploadID, *upload](), pools: ordered.NewMap[dfs.UploadID, *pool]()}
}

func (t uploadTable) copy() uploadTable {
	t.uploads, t.pools = t.uploads.Copy(), t.pools.Copy()
	return t
}

type allocated struct {
	id      dfs.ChunkID
	targets []NodeNum
}

// upload is a file in the making.
type upload struct {
	parent      uint64 // inode of the directory, so that the upload moves with it
	name        string
	base        uint64 // version that stood there at the beginning, 0 for none
	overwrite   bool
	replication int
	chunkSize   int64
	touched     int64 // clock at the last sign of life
	allocated   []allocated
	sealed      []dfs.ChunkID // chunks named by commits so far, in file order
	size        int64         // bytes sealed
	promised    int           // allocated chunks that no node holds
	key         dfs.KeyID     // that has begun it; "" for the operator
	late        dfs.Path      // that the commit resolves; then there is no parent and no base
}

// pool is chunks that were reserved for files of one chunk each, before it is
// known what these are. Those that no file has got yet have the pool as their
// upload.
type pool struct {
	first    dfs.ChunkID
	reserved int   // chunks, from first on
	left     int   // of those, that no file has got
	touched  int64 // clock when they were reserved; a pool that is in use must end, too, or what was handed out in vain would stay
}

// Open is an upload or a pool that may expire.
type Open struct {
	ID      dfs.UploadID
	Pool    bool
	Touched int64 // clock, in milliseconds, of its last sign of life; of a pool, of its reservation
	Chunks  int   // that were allocated
	Stored  int   // of those that some DataNode holds; not of a pool
	Sealed  int   // chunks that it has named or adopted
}

// promise counts chunks of an open upload that no DataNode holds, or does not hold
// any more; fewer when by is negative.
func (t *uploadTable) promise(id dfs.UploadID, by int) {
	u, ok := t.uploads.Get(id)
	if !ok {
		return
	}
	changed := *u
	changed.promised += by
	t.promised += by
	t.uploads.Set(id, &changed)
}

// endUpload takes an upload out of those that are open.
func (t *uploadTable) endUpload(id dfs.UploadID, u *upload) {
	t.uploads.Delete(id)
	t.promised -= u.promised
}

// OpenUploads calls fn with each open upload, and then with each open pool.
func (t *uploadTable) OpenUploads(fn func(Open)) {
	t.uploads.Scan(func(id dfs.UploadID, u *upload) bool {
		fn(Open{ID: id, Touched: u.touched, Chunks: len(u.allocated), Sealed: len(u.sealed), Stored: len(u.allocated) - u.promised})
		return true
	})
	t.pools.Scan(func(id dfs.UploadID, p *pool) bool {
		fn(Open{ID: id, Pool: true, Touched: p.touched, Chunks: p.reserved})
		return true
	})
}

// UploadsCrowded tells whether half as many uploads are open as can be, or more, or
// half as many chunks are allocated to them that no DataNode holds.
func (t *uploadTable) UploadsCrowded() bool {
	return t.uploads.Len() >= maxUploads/2 || t.promised >= maxPromised/2
}

// PoolOpen tells whether PutFile may use chunks of the pool.
func (t *uploadTable) PoolOpen(id dfs.UploadID) bool {
	_, open := t.pools.Get(id)
	return open
}

// unused tells whether no file and no open upload or pool refers to c. Nothing
// will then: only an open one names its chunks, none is opened twice, and only a chunk
// with a reference can be copied or adopted.
func (t *uploadTable) unused(c *chunk.Chunk) bool {
	if c.Refs > 0 {
		return false
	}
	_, open := t.uploads.Get(c.Upload)
	if !open {
		_, open = t.pools.Get(c.Upload)
	}
	return !open
}
