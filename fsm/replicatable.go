package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// replicaTable is what a State knows of chunks and of the DataNodes that hold them,
// whether a file uses them or not.
type replicaTable struct {
	nextChunk   dfs.ChunkID
	chunks      *chunk.Table
	unconfirmed ordered.Set[replica] // known from a commit, not yet from the node itself
	orphans     ordered.Set[orphan]
	unissued    ordered.Map[dfs.ChunkID, int]    // orphans whose ID was never handed out, and on how many nodes; no upload gets such an ID
	garbage     ordered.Map[dfs.ChunkID, uint64] // chunks that nothing uses and some node holds, and the log index since when
	lost        []chunk.Range                    // of histories that were given up, in order; replaced, never changed
}

func newReplicaTable() replicaTable {
	return replicaTable{
		nextChunk: 1, chunks: chunk.NewTable(), unconfirmed: newReplicaTree(), orphans: newOrphanTree(),
		unissued: ordered.NewMap[dfs.ChunkID, int](), garbage: ordered.NewMap[dfs.ChunkID, uint64](),
	}
}

func (t replicaTable) copy() replicaTable {
	t.chunks, t.unconfirmed, t.garbage = t.chunks.Copy(), t.unconfirmed.Copy(), t.garbage.Copy()
	t.orphans, t.unissued = t.orphans.Copy(), t.unissued.Copy()
	return t
}

// replica is a chunk on a node, and the clock when that was first known.
// Ordered by node, then chunk.
type replica struct {
	node  NodeNum
	chunk dfs.ChunkID
	since int64
}

// orphan is a chunk on a node that the namespace does not know, and the log
// index at which it was first heard of. Ordered by node, then chunk.
type orphan struct {
	node  NodeNum
	chunk dfs.ChunkID
	since uint64
}

func newReplicaTree() ordered.Set[replica] {
	return ordered.NewSet(func(a, b replica) bool {
		if a.node != b.node {
			return a.node < b.node
		}
		return a.chunk < b.chunk
	})
}

func newOrphanTree() ordered.Set[orphan] {
	return ordered.NewSet(func(a, b orphan) bool {
		if a.node != b.node {
			return a.node < b.node
		}
		return a.chunk < b.chunk
	})
}

// Chunk is one chunk of a file, with the nodes that are said to hold it.
type Chunk struct {
	ID       dfs.ChunkID
	Size     int64 // bytes
	Checksum dfs.Checksum
	Refs     int // files that use it
	Replicas []NodeNum
	Damaged  []NodeNum // where a replica was found damaged and no new one has taken its place
}

// chunkView shows the chunk with a list of its replicas.
func chunkView(id dfs.ChunkID, c *chunk.Chunk, replicas []NodeNum) Chunk {
	return Chunk{id, int64(c.Size), c.Checksum, int(c.Refs), replicas, c.Damaged()}
}

// Orphan is a chunk on a node that the namespace does not know.
type Orphan struct {
	ID    dfs.ChunkID
	Since uint64 // log index of the report that it was first heard of in
	// Issued is false when the node held it before the counter had come to its
	// ID: then it comes from a future that this namespace has lost.
	Issued bool
}

// sweptNext moves the sweep of n on by limit chunks, and returns those of them
// that the node holds or held a damaged replica of.
func (t *replicaTable) sweptNext(n *node, limit int) (held []dfs.ChunkID, more bool) {
	count := 0
	t.chunks.Ascend(n.swept+1, func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if count == limit {
			more = true
			return false
		}
		count++
		n.swept = id
		if c.HeldBy(n.num) || slices.Contains(c.Damaged(), n.num) {
			held = append(held, id)
		}
		return true
	})
	return held, more
}

// dropTrace takes the node off those with a damaged replica of the chunk.
func (t *replicaTable) dropTrace(num NodeNum, id dfs.ChunkID) {
	c, known := t.chunks.Get(id)
	if !known || !slices.Contains(c.Damaged(), num) {
		return
	}
	c.SetDamaged(slices.DeleteFunc(slices.Clone(c.Damaged()), func(n NodeNum) bool { return n == num }))
	t.chunks.Set(id, c)
}

// orphansOf returns the first limit orphans on a node.
func (t *replicaTable) orphansOf(num NodeNum, limit int) (ids []dfs.ChunkID) {
	t.orphans.Ascend(orphan{node: num}, func(o orphan) bool {
		if o.node != num || len(ids) == limit {
			return false
		}
		ids = append(ids, o.chunk)
		return true
	})
	return ids
}

// KeptAside returns how many chunks DataNodes hold that are kept because this
// history did not give out their IDs, and how many of those can be let go. An
// ID that the counter has not come to stays kept: the upload that gets it would
// find a chunk there.
func (t *replicaTable) KeptAside() (all, droppable int64) {
	all = int64(t.unissued.Len())
	droppable = all
	t.unissued.Ascend(t.nextChunk, func(dfs.ChunkID, int) bool {
		droppable--
		return true
	})
	return all, droppable
}

// LastKept returns the highest ID of what is kept aside, 0 for none.
func (t *replicaTable) LastKept() dfs.ChunkID {
	id, _, _ := t.unissued.Max()
	return id
}

func (t *replicaTable) dropOrphan(n *node, id dfs.ChunkID) {
	if _, known := t.orphans.Delete(orphan{node: n.num, chunk: id}); !known {
		return
	}
	n.letGo(id)
	n.orphans--
	if nodes, unissued := t.unissued.Get(id); unissued && nodes > 1 {
		t.unissued.Set(id, nodes-1)
	} else {
		t.unissued.Delete(id)
	}
}

// Chunk returns what is known of a chunk.
func (t *replicaTable) Chunk(id dfs.ChunkID) (Chunk, bool) {
	c, ok := t.chunks.Get(id)
	if !ok {
		return Chunk{}, false
	}
	return chunkView(id, &c, c.Replicas()), true
}

// Reclaimable returns how many chunks are garbage and how many replicas are
// orphans.
func (t *replicaTable) Reclaimable() (garbage, orphans int) { return t.garbage.Len(), t.orphans.Len() }

// OrphansAfter calls fn with the orphans on a node of IDs above after, in order,
// until it returns false.
func (t *replicaTable) OrphansAfter(num NodeNum, after dfs.ChunkID, fn func(Orphan) bool) {
	if after == ^dfs.ChunkID(0) {
		return
	}
	t.orphans.Ascend(orphan{node: num, chunk: after + 1}, func(o orphan) bool {
		if o.node != num {
			return false
		}
		if _, known := t.chunks.Get(o.chunk); known {
			return true
		}
		_, unissued := t.unissued.Get(o.chunk)
		return fn(Orphan{o.chunk, o.since, !unissued && o.chunk < t.nextChunk})
	})
}

// afterStored returns the number of the first allocated chunk behind all that some
// node holds.
func (t *replicaTable) afterStored(u *upload) int {
	if u.promised == len(u.allocated) {
		return 0
	}
	next := len(u.allocated)
	for ; next > 0; next-- {
		if c, ok := t.chunks.Get(u.allocated[next-1].id); ok && c.ReplicaCount() > 0 {
			break
		}
	}
	return next
}

// Reported tells whether the node itself reported that it holds the chunk.
func (t *replicaTable) Reported(num NodeNum, id dfs.ChunkID) bool {
	if c, ok := t.chunks.Get(id); ok {
		_, waiting := t.unconfirmed.Get(replica{node: num, chunk: id})
		return !waiting && c.HeldBy(num)
	}
	_, known := t.orphans.Get(orphan{node: num, chunk: id})
	return known
}

// ReportedBetween calls fn with the chunks above after and up to
// through that the node itself reported to hold. Replicas that are known only
// from a commit are left out: their report may still be on its way.
func (t *replicaTable) ReportedBetween(num NodeNum, after, through dfs.ChunkID, fn func(dfs.ChunkID)) {
	if after == ^dfs.ChunkID(0) {
		return
	}
	t.chunks.Ascend(after+1, func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if id > through {
			return false
		}
		if c.HeldBy(num) {
			if _, waiting := t.unconfirmed.Get(replica{node: num, chunk: id}); !waiting {
				fn(id)
			}
		}
		return true
	})
	t.orphans.Ascend(orphan{node: num, chunk: after + 1}, func(o orphan) bool {
		if o.node != num || o.chunk > through {
			return false
		}
		fn(o.chunk)
		return true
	})
}

// isLost tells whether the chunk may have been given out, to another file than
// this state can know, by a history that was given up.
func (t *replicaTable) isLost(id dfs.ChunkID) bool {
	return chunk.InRanges(t.lost, id)
}

// Lost returns the chunk IDs of histories that were given up, in order. What
// DataNodes hold of them is kept.
func (t *replicaTable) Lost() []chunk.Range { return slices.Clone(t.lost) }

// unclaimed returns the first of count new IDs in a row. Those under which a
// node holds something already are passed over: two contents under one ID could
// not be told apart.
func (t *replicaTable) unclaimed(count int) dfs.ChunkID {
	first := t.nextChunk
	t.unissued.Ascend(first, func(claimed dfs.ChunkID, _ int) bool {
		if claimed-first >= dfs.ChunkID(count) {
			return false
		}
		first = claimed + 1
		return true
	})
	return first
}

// countUnissued takes note of another node with the chunk when its ID was not
// handed out: it comes from a future that this namespace has lost.
func (t *replicaTable) countUnissued(id dfs.ChunkID) {
	if nodes, unissued := t.unissued.Get(id); unissued || id >= t.nextChunk || t.isLost(id) {
		t.unissued.Set(id, nodes+1)
	}
}
