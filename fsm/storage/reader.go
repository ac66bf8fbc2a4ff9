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
	Parity   []chunk.NodeNum // of a file that is to be read: as Reader.ParityHolders returns them
	Content  *dfs.Content    // nil unless it is compressed or has a digest; not to be changed
}

// Length returns how many bytes readers get. Size is how many are stored.
func (c *Chunk) Length() int64 {
	if c.Content == nil {
		return c.Size
	}
	return int64(c.Content.Length)
}

// ToRead returns the ID, size and checksum that readers of its content go by. For a compressed chunk, that is
// another form of its ID, which stands for the decompressed bytes.
func (c *Chunk) ToRead() (dfs.ChunkID, int64, dfs.Checksum) {
	if c.Length() == c.Size {
		return c.ID, c.Size, c.Checksum
	}
	return c.ID.Decompressed(), c.Length(), c.Content.Checksum
}

// ChunkOf shows the chunk with a list of its replicas.
func ChunkOf(id dfs.ChunkID, c *chunk.Chunk, replicas []chunk.NodeNum) Chunk {
	return Chunk{id, int64(c.Size), c.Checksum, int(c.Refs), replicas, c.Damaged(), nil, c.SharedContent()}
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
		_, waiting := r.chunkMap.Unconfirmed.Get(Replica{Node: num, Chunk: id})
		return !waiting && c.HeldBy(num)
	}
	_, known := r.chunkMap.Orphans.Get(OrphanReplica{Node: num, Chunk: id})
	return known
}

// ReportedBetween calls fn with the chunks above after and up to
// through that the node itself reported to hold. Replicas that are known only
// from a commit are left out: their report may still be on its way.
func (r Reader) ReportedBetween(num chunk.NodeNum, after, through dfs.ChunkID, fn func(dfs.ChunkID)) {
	if after == ^dfs.ChunkID(0) { // the highest ID: after+1 would wrap
		return
	}
	r.chunkMap.Chunks.Ascend(after+1, func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if id > through {
			return false
		}
		if c.HeldBy(num) {
			if _, waiting := r.chunkMap.Unconfirmed.Get(Replica{Node: num, Chunk: id}); !waiting {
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
// that the node has last reported may still include them. It looks at no more than so many replicas.
func (r Reader) UnreportedBytes(num chunk.NodeNum, most int) (bytes int64) {
	r.chunkMap.Unconfirmed.Ascend(Replica{Node: num}, func(waiting Replica) bool {
		if waiting.Node != num || most == 0 {
			return false
		}
		most--
		if c, ok := r.chunkMap.Chunks.Get(waiting.Chunk); ok {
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
	empty := true
	r.chunkMap.Unconfirmed.Ascend(Replica{Node: num}, func(waiting Replica) bool {
		empty = waiting.Node != num
		return false
	})
	return empty
}

// InPool tells whether the chunk is one of an open pool that no file has got,
// and which nodes are said to hold it.
func (r Reader) InPool(id dfs.ChunkID) (held func(chunk.NodeNum) bool, ok bool) {
	c, known := r.chunkMap.Chunks.Get(id)
	if !known || !r.PoolOpen(c.Upload) {
		return nil, false
	}
	return c.HeldBy, true
}

// Untouched tells whether the chunk is still in an open pool, and no DataNode is said to hold it. If that is
// false for a chunk that was never handed to a client, then either a DataNode holds it from a history that was
// given up, or a caller has made the ID up.
func (r Reader) Untouched(id dfs.ChunkID) bool {
	c, known := r.chunkMap.Chunks.Get(id)
	return known && r.PoolOpen(c.Upload) && c.ReplicaCount() == 0
}

// InFlight calls fn for each replica that is probably being written now: its chunk is allocated to an open
// upload, and its target has not reported it. In each upload, InFlight looks only near the last chunk that a
// DataNode holds. window returns how many chunks to look at on either side of that position; 0 skips the
// upload.
func (r Reader) InFlight(window func(upload.Summary) int, fn func(target chunk.NodeNum, chunkSize int64)) {
	r.chunkMap.Open.Uploads.Scan(func(id dfs.UploadID, u *upload.Upload) bool {
		few := window(upload.Summary{ID: id, Touched: u.Touched, Chunks: len(u.Allocated), Stored: len(u.Allocated) - u.Promised})
		if few == 0 {
			return true
		}
		next := r.afterStored(u)
		for _, a := range u.Allocated[max(0, next-few):min(next+few, len(u.Allocated))] {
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
