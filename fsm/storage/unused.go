package storage

import (
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Orphan is a chunk on a node that the namespace does not know.
type Orphan struct {
	ID    dfs.ChunkID
	Since uint64 // log index at which it became an orphan
	// Issued is false if this history has not issued the chunk's ID. The chunk then comes from a history that
	// was given up, and is kept aside (see doc.go).
	Issued bool
}

// OrphansAfter calls fn with each orphan on a node whose ID is greater than after, in order, until fn returns false.
func (r Reader) OrphansAfter(num chunk.NodeNum, after dfs.ChunkID, fn func(Orphan) bool) {
	if after == maxChunkID {
		return
	}
	r.chunkMap.Orphans.Ascend(OrphanReplica{Node: num, Chunk: after + 1}, func(o OrphanReplica) bool {
		if o.Node != num {
			return false
		}
		if _, known := r.chunkMap.Chunks.Get(o.Chunk); known { // old snapshots list some known chunks as orphans
			return true
		}
		_, unissued := r.chunkMap.Unissued.Get(o.Chunk)
		issued := !unissued && o.Chunk < r.chunkMap.NextChunk
		return fn(Orphan{ID: o.Chunk, Since: o.Since, Issued: issued})
	})
}

// Reclaimable returns how many chunks are garbage and how many replicas are
// orphans.
func (r Reader) Reclaimable() (garbage, orphans int) {
	return r.chunkMap.Garbage.Len(), r.chunkMap.Orphans.Len()
}

// Garbage is a chunk that no file and no open upload uses, nor ever will, and
// that some nodes are said to hold.
type Garbage struct {
	ID       dfs.ChunkID
	Since    uint64 // log index of the entry that made it garbage
	Replicas []chunk.NodeNum
}

// Orphaned returns how many replicas belong to no file and no open upload: the orphans, and the replicas of all
// garbage. It visits every garbage chunk.
func (r Reader) Orphaned() int64 {
	count := int64(r.chunkMap.Orphans.Len())
	r.GarbageAfter(0, func(g Garbage) bool {
		count += int64(len(g.Replicas))
		return true
	})
	return count
}

// GarbageAfter calls fn with each garbage chunk whose ID is greater than after, in order, until fn returns false.
func (r Reader) GarbageAfter(after dfs.ChunkID, fn func(Garbage) bool) {
	r.OldGarbageAfter(after, math.MaxUint64, fn)
}

// OldGarbageAfter is like GarbageAfter, but fills in Replicas only for chunks with Since <= cutoff. fn gets newer
// garbage without Replicas, which saves a lookup for each chunk.
func (r Reader) OldGarbageAfter(after dfs.ChunkID, cutoff uint64, fn func(Garbage) bool) {
	if after == maxChunkID {
		return
	}
	r.chunkMap.Garbage.Ascend(after+1, func(id dfs.ChunkID, since uint64) bool {
		if since > cutoff {
			return fn(Garbage{ID: id, Since: since})
		}
		// The caller deletes these replicas, so check once more that the chunk is unused.
		if c, ok := r.chunkMap.Chunks.Get(id); ok && r.chunkMap.Open.Unused(&c) {
			return fn(Garbage{id, since, c.Replicas()})
		}
		return true
	})
}

// KeptChunk is a chunk that is kept aside (see doc.go), with the DataNodes that hold it.
type KeptChunk struct {
	ID    dfs.ChunkID
	Nodes []chunk.NodeNum
}

// KeptAfter calls fn with each chunk that is kept aside and whose ID is greater than after, in order, until fn
// returns false.
func (r Reader) KeptAfter(after dfs.ChunkID, fn func(KeptChunk) bool) {
	if after == maxChunkID {
		return
	}
	r.chunkMap.Unissued.Ascend(after+1, func(id dfs.ChunkID, _ int) bool {
		k := KeptChunk{ID: id}
		r.chunkMap.Nodes.Rows.Scan(func(num chunk.NodeNum, _ *fleet.Row) bool {
			if _, holds := r.chunkMap.Orphans.Get(OrphanReplica{Node: num, Chunk: id}); holds {
				k.Nodes = append(k.Nodes, num)
			}
			return true
		})
		return fn(k)
	})
}

// KeptAside returns how many chunks are kept aside because this history did not issue their IDs, and how many
// of them DropLost can release. It cannot release an ID at or above NextChunk, because an upload could then
// get that ID, and find another chunk stored under it.
func (r Reader) KeptAside() (all, droppable int64) {
	all = int64(r.chunkMap.Unissued.Len())
	droppable = all
	r.chunkMap.Unissued.Ascend(r.chunkMap.NextChunk, func(dfs.ChunkID, int) bool {
		droppable--
		return true
	})
	return all, droppable
}

// LastKept returns the highest ID of what is kept aside, 0 for none.
func (r Reader) LastKept() dfs.ChunkID {
	id, _, _ := r.chunkMap.Unissued.Max()
	return id
}

// Lost returns the chunk IDs of histories that were given up, in order. What
// DataNodes hold of them is kept.
func (r Reader) Lost() []chunk.Range { return slices.Clone(r.chunkMap.Lost) }
