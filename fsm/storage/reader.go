package storage

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Reader is what anybody may ask of a ChunkMap. It can change nothing, so the state shows it to all.
type Reader struct{ chunkMap *ChunkMap }

// Reader returns the queries of l, which see its later changes.
func (l *ChunkMap) Reader() Reader { return Reader{l} }

// Nodes returns the node table in order of numbers.
func (r Reader) Nodes() []fleet.Node { return r.chunkMap.Nodes.All() }

// Node returns the row of a DataNode.
func (r Reader) Node(id dfs.NodeID) (fleet.Node, bool) { return r.chunkMap.Nodes.Find(id) }

// NodeByNum returns the row with a number.
func (r Reader) NodeByNum(num chunk.NodeNum) (fleet.Node, bool) { return r.chunkMap.Nodes.Get(num) }

// Forgotten returns the numbers of forgotten DataNodes whose replicas have yet to be removed from the chunks.
func (r Reader) Forgotten() []chunk.NodeNum { return r.chunkMap.Nodes.Forgotten() }

// OpenUploads calls fn with each open upload, and then with each open pool.
func (r Reader) OpenUploads(fn func(upload.Summary)) { r.chunkMap.Open.Summaries(fn) }

// UploadsCrowded tells whether open uploads have come to half of one of their bounds.
func (r Reader) UploadsCrowded() bool { return r.chunkMap.Open.Crowded() }

// PoolOpen tells whether files may be made of chunks of the pool.
func (r Reader) PoolOpen(id dfs.UploadID) bool { return r.chunkMap.Open.PoolOpen(id) }

// Chunk is one chunk of a file, with the nodes that are said to hold it.
type Chunk struct {
	ID       dfs.ChunkID
	Size     int64 // bytes
	Checksum dfs.Checksum
	Refs     int // files that use it
	Replicas []chunk.NodeNum
	Damaged  []chunk.NodeNum // where a replica was found damaged and no new one has taken its place
	Parity   []chunk.NodeNum // the result of Reader.ParityHolders; set only for a file that is to be read
	Content  *dfs.Content    // nil unless it is compressed or has a digest; not to be changed
}

// Length returns how many bytes readers get. Size is how many are stored.
func (c *Chunk) Length() int64 {
	if c.Content == nil {
		return c.Size
	}
	return int64(c.Content.Length)
}

// ToRead returns the ID, size and checksum with which a client reads the chunk's content. For a compressed chunk,
// all three describe the decompressed bytes.
func (c *Chunk) ToRead() (dfs.ChunkID, int64, dfs.Checksum) {
	if c.Length() == c.Size {
		return c.ID, c.Size, c.Checksum
	}
	return c.ID.Decompressed(), c.Length(), c.Content.Checksum
}

// ChunkOf converts a chunk of the table to a Chunk. The caller supplies the list of its replicas.
func ChunkOf(id dfs.ChunkID, c *chunk.Chunk, replicas []chunk.NodeNum) Chunk {
	return Chunk{
		ID: id, Size: int64(c.Size), Checksum: c.Checksum, Refs: int(c.Refs),
		Replicas: replicas, Damaged: c.Damaged(), Content: c.SharedContent(),
	}
}

// Chunk returns what is known of a chunk.
func (r Reader) Chunk(id dfs.ChunkID) (Chunk, bool) {
	c, ok := r.chunkMap.Chunks.Get(id)
	if !ok {
		return Chunk{}, false
	}
	return ChunkOf(id, &c, c.Replicas()), true
}

// NextChunk returns the lowest chunk ID that was not issued yet.
func (r Reader) NextChunk() dfs.ChunkID { return r.chunkMap.NextChunk }

// Reported tells whether the node itself reported that it holds the chunk.
func (r Reader) Reported(num chunk.NodeNum, id dfs.ChunkID) bool {
	if c, ok := r.chunkMap.Chunks.Get(id); ok {
		_, unconfirmed := r.chunkMap.Unconfirmed.Get(Replica{Node: num, Chunk: id})
		return !unconfirmed && c.HeldBy(num)
	}
	_, known := r.chunkMap.Orphans.Get(OrphanReplica{Node: num, Chunk: id})
	return known
}

// ReportedBetween calls fn with each chunk that the node itself has reported, and for which after < ID <= through.
// Known chunks come first, then orphans. Unconfirmed replicas are left out: their report may still be on its way.
func (r Reader) ReportedBetween(num chunk.NodeNum, after, through dfs.ChunkID, fn func(dfs.ChunkID)) {
	if after == maxChunkID {
		return
	}
	r.chunkMap.Chunks.Ascend(after+1, func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if id > through {
			return false
		}
		if c.HeldBy(num) {
			if _, unconfirmed := r.chunkMap.Unconfirmed.Get(Replica{Node: num, Chunk: id}); !unconfirmed {
				fn(id)
			}
		}
		return true
	})
	r.chunkMap.Orphans.Ascend(OrphanReplica{Node: num, Chunk: after + 1}, func(o OrphanReplica) bool {
		if o.Node != num || o.Chunk > through {
			return false
		}
		fn(o.Chunk)
		return true
	})
}

// UnreportedBytes returns the size of a node's replicas that are known only from a commit. The free space
// that the node has last reported may still include them. It looks at no more than limit replicas.
func (r Reader) UnreportedBytes(num chunk.NodeNum, limit int) (bytes int64) {
	r.chunkMap.Unconfirmed.Ascend(Replica{Node: num}, func(replica Replica) bool {
		if replica.Node != num || limit == 0 {
			return false
		}
		limit--
		if c, ok := r.chunkMap.Chunks.Get(replica.Chunk); ok {
			bytes += int64(c.Size)
		}
		return true
	})
	return bytes
}

// Empty tells whether nothing lies on the node: nothing that it reported itself,
// and nothing that a commit named.
func (r Reader) Empty(num chunk.NodeNum) bool {
	n, ok := r.chunkMap.Nodes.Rows.Get(num)
	if !ok || n.Held != 0 || n.Count != 0 {
		return false
	}
	hasUnconfirmed := false
	r.chunkMap.Unconfirmed.Ascend(Replica{Node: num}, func(first Replica) bool {
		hasUnconfirmed = first.Node == num
		return false
	})
	return !hasUnconfirmed
}

// InPool tells whether the chunk is still in an open pool. If so, held tells whether a node is said to hold the chunk.
func (r Reader) InPool(id dfs.ChunkID) (held func(chunk.NodeNum) bool, ok bool) {
	c, known := r.chunkMap.Chunks.Get(id)
	if !known || !r.PoolOpen(c.Upload) {
		return nil, false
	}
	return c.HeldBy, true
}

// Untouched tells whether the chunk is still in an open pool, and no DataNode is said to hold it. Even a chunk that
// was never handed to a client can fail this test: a DataNode may hold its ID from a history that was given up, or a
// caller may have guessed the ID.
func (r Reader) Untouched(id dfs.ChunkID) bool {
	c, known := r.chunkMap.Chunks.Get(id)
	return known && r.PoolOpen(c.Upload) && c.ReplicaCount() == 0
}

// InFlight calls fn for each replica that is probably being written now: its chunk is allocated to an open
// upload, and its target has not reported it. A client writes near the last chunk that is stored, so InFlight looks
// only there. window returns for an upload how many chunks to look at on either side; 0 skips the upload.
func (r Reader) InFlight(window func(upload.Summary) int, fn func(target chunk.NodeNum, chunkSize int64)) {
	r.chunkMap.Open.Uploads.Scan(func(id dfs.UploadID, u *upload.Upload) bool {
		allocated := len(u.Allocated)
		radius := window(upload.Summary{ID: id, Touched: u.Touched, Chunks: allocated, Stored: allocated - u.Promised})
		if radius == 0 {
			return true
		}
		next := r.afterStored(u)
		from, to := max(0, next-radius), min(next+radius, allocated)
		for _, a := range u.Allocated[from:to] {
			c, ok := r.chunkMap.Chunks.Get(a.ID)
			if !ok {
				continue
			}
			for _, num := range a.Targets {
				if !c.HeldBy(num) {
					fn(num, u.ChunkSize)
				}
			}
		}
		return true
	})
}

// afterStored returns the index in u.Allocated that follows the last chunk which a DataNode holds; 0 if none is
// held.
func (r Reader) afterStored(u *upload.Upload) int {
	if u.Promised == len(u.Allocated) {
		return 0
	}
	next := len(u.Allocated)
	for ; next > 0; next-- {
		if c, ok := r.chunkMap.Chunks.Get(u.Allocated[next-1].ID); ok && c.ReplicaCount() > 0 {
			break
		}
	}
	return next
}
