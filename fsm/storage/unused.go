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
	Since uint64 // log index of the report that it was first heard of in
	// Issued is false if this history has not issued the chunk's ID. The chunk then comes from a history that
	// was given up, and is kept aside (see doc.go).
	Issued bool
}

// OrphansAfter calls fn with the orphans on a node of IDs above after, in order,
// until it returns false.
func (r Reader) OrphansAfter(num chunk.NodeNum, after dfs.ChunkID, fn func(Orphan) bool) {
	if after == ^dfs.ChunkID(0) { // the highest ID: after+1 would wrap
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
		return fn(Orphan{o.Chunk, o.Since, !unissued && o.Chunk < r.chunkMap.NextChunk})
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

// Orphaned returns how many replicas on DataNodes belong to no file and no
// open upload. The time it takes grows with the garbage.
func (r Reader) Orphaned() int64 {
	count := int64(r.chunkMap.Orphans.Len())
	r.GarbageAfter(0, func(g Garbage) bool {
		count += int64(len(g.Replicas))
		return true
	})
	return count
}

// GarbageAfter calls fn with the garbage of IDs above after, in order, until it
// returns false.
func (r Reader) GarbageAfter(after dfs.ChunkID, fn func(Garbage) bool) {
	r.OldGarbageAfter(after, math.MaxUint64, fn)
}

// OldGarbageAfter is GarbageAfter with Replicas only for what is garbage since the log index
// cutoff or longer. The rest is not looked up, and so costs next to nothing.
func (r Reader) OldGarbageAfter(after dfs.ChunkID, cutoff uint64, fn func(Garbage) bool) {
	if after == ^dfs.ChunkID(0) {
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

// KeptChunk is a chunk of a history that was given up, or of one that this
// state never knew, and the DataNodes that hold it.
type KeptChunk struct {
	ID    dfs.ChunkID
	Nodes []chunk.NodeNum
}

// KeptAfter calls fn with the chunks that are kept aside, of IDs above after, in
// order, until it returns false.
func (r Reader) KeptAfter(after dfs.ChunkID, fn func(KeptChunk) bool) {
	if after == ^dfs.ChunkID(0) {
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
// of them DropLost can release. An ID at or above NextChunk must stay on the list. Otherwise an upload could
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
