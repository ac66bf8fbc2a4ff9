package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ChunkMap is the chunks, whether a file uses them or not, with the DataNodes that hold them and
// the uploads that bring them. Its methods keep the fields in step; package fsm reads the fields.
type ChunkMap struct {
	Nodes fleet.Table
	Open  upload.Table // the open uploads and pools

	NextChunk   dfs.ChunkID // the lowest ID that was not issued yet
	Chunks      *chunk.Table
	Unconfirmed ordered.Set[Replica] // known from a commit, not yet from the node itself
	Orphans     ordered.Set[OrphanReplica]
	// Unissued has the orphans that are kept aside, because this history did not issue their IDs. It maps each ID to
	// the number of DataNodes that hold the chunk. No upload gets such an ID.
	Unissued ordered.Map[dfs.ChunkID, int]
	Garbage  ordered.Map[dfs.ChunkID, uint64] // the log index at which each garbage chunk became garbage
	Lost     []chunk.Range                    // chunk IDs of given-up histories, in order; replaced, never changed

	stripes stripeTable
	backups backupTable
	ages    []ageMark // date the garbage by its log index; oldest first; replaced, never changed
}

// maxChunkID is the highest chunk ID. No ID comes after it, and adding 1 to it would wrap.
const maxChunkID = ^dfs.ChunkID(0)

// Moment describes the log entry that is being applied: its index, its time, and the rules of the feature
// level.
type Moment struct {
	Index   uint64 // of the log entry
	Clock   int64  // Unix milliseconds
	Bounded bool   // the rules of level 2 hold

	DatesGarbage bool // the state keeps the age of garbage, as it does from level 9 on
	AllowsPairs  bool // a DataNode may keep two shards of a stripe, as it may from level 12 on
}

// NewChunkMap returns an empty ChunkMap.
func NewChunkMap() ChunkMap {
	return ChunkMap{
		Nodes: fleet.NewTable(), Open: upload.NewTable(),
		NextChunk: 1, Chunks: chunk.NewTable(), Unconfirmed: newReplicaTree(), Orphans: newOrphanTree(),
		Unissued: ordered.NewMap[dfs.ChunkID, int](), Garbage: ordered.NewMap[dfs.ChunkID, uint64](),
		stripes: newStripeTable(), backups: backupTable{replaced: ordered.NewMap[dfs.ChunkID, uint64]()},
	}
}

// Copy returns a ChunkMap that later changes of l do not reach, in O(1).
func (l ChunkMap) Copy() ChunkMap {
	l.Nodes, l.Open = l.Nodes.Copy(), l.Open.Copy()
	l.Chunks, l.Unconfirmed, l.Garbage = l.Chunks.Copy(), l.Unconfirmed.Copy(), l.Garbage.Copy()
	l.Orphans, l.Unissued, l.stripes = l.Orphans.Copy(), l.Unissued.Copy(), l.stripes.copy()
	l.backups = l.backups.copy()
	return l
}

// Replica is a chunk on a node, and the clock when that was first known.
// Ordered by node, then chunk.
type Replica struct {
	Node  chunk.NodeNum
	Chunk dfs.ChunkID
	Since int64
}

// OrphanReplica is a chunk on a node that the namespace does not know, and the log
// index at which it was first heard of. Ordered by node, then chunk.
type OrphanReplica struct {
	Node  chunk.NodeNum
	Chunk dfs.ChunkID
	Since uint64
}

func newReplicaTree() ordered.Set[Replica] {
	return ordered.NewSet(func(a, b Replica) bool {
		if a.Node != b.Node {
			return a.Node < b.Node
		}
		return a.Chunk < b.Chunk
	})
}

func newOrphanTree() ordered.Set[OrphanReplica] {
	return ordered.NewSet(func(a, b OrphanReplica) bool {
		if a.Node != b.Node {
			return a.Node < b.Node
		}
		return a.Chunk < b.Chunk
	})
}

// hasRefs tells whether a chunk is known and has a reference.
func (l *ChunkMap) hasRefs(id dfs.ChunkID) bool {
	c, _ := l.Chunks.Get(id)
	return c.Refs > 0
}

// Committed tells whether a chunk is in use and its upload has ended. Only such a chunk may be shared or put into a
// stripe: an open upload can still seal its chunks again with other sizes, and Renew drops them.
func (l *ChunkMap) Committed(id dfs.ChunkID) bool {
	c, _ := l.Chunks.Get(id)
	_, uploading := l.Open.Uploads.Get(c.Upload)
	return c.Refs > 0 && !uploading
}

// Release takes one reference from each chunk of a file that is gone.
func (l *ChunkMap) Release(now Moment, ids []dfs.ChunkID) {
	for _, id := range ids {
		known, ok := l.Chunks.Get(id)
		if !ok || known.Refs == 0 || known.Refs == chunk.StuckRefs {
			continue
		}
		known.Refs--
		l.Chunks.Set(id, known)
		l.settle(now, id, &known)
		if known.Refs == 0 {
			l.recordUnused(now, id)
		}
	}
}

// settle turns an unused chunk into garbage, or forgets it if no DataNode holds it any more. It must be called
// whenever a chunk loses a reference or a replica, and when its upload ends.
func (l *ChunkMap) settle(now Moment, id dfs.ChunkID, c *chunk.Chunk) {
	since, garbage := l.Garbage.Get(id)
	switch {
	case !l.Open.Unused(c): // still in use
	case l.stripes.of(id) != nil: // an unused shard stays, because it protects the other shards
	case l.IsLost(id): // AdoptStripe has brought it back after a restore; only the operator may delete it
		l.makeOrphan(now, id)
	case c.ReplicaCount() == 0: // unused and stored nowhere: forget it
		if garbage && c.Size > 0 { // a chunk without a size was never in a file
			l.backups.recordDeleted(id, since)
		}
		l.Garbage.Delete(id)
		l.Chunks.Delete(id)
		l.backups.forgetReplaced(id)
	case !garbage: // unused and still stored
		l.Garbage.Set(id, now.Index)
		l.recordGarbage(now)
	}
}

// Miscounted returns how many chunks have a wrong reference count. held lists each chunk once for every
// reference that files have to it, and may be reordered. Miscounted adds the references of open uploads itself.
func (l *ChunkMap) Miscounted(held []dfs.ChunkID) (wrong int64) { return l.MiscountedWith(held, nil) }

// MiscountedWith is Miscounted with further references, which counted gives as a number for each chunk. It
// deletes entries from counted.
func (l *ChunkMap) MiscountedWith(held []dfs.ChunkID, counted map[dfs.ChunkID]uint32) (wrong int64) {
	for _, u := range l.Open.Uploads.Scan {
		held = append(append(held, u.Sealed...), u.Claimed...)
	}
	slices.Sort(held)
	for id, c := range l.Chunks.Scan { // in order of IDs like held, whose front is consumed in step
		holders := counted[id]
		delete(counted, id)
		for ; len(held) > 0 && held[0] <= id; held = held[1:] {
			if held[0] == id {
				holders++
			} else {
				wrong++ // a reference to a chunk that is not in the table
			}
		}
		if holders != c.Refs {
			wrong++
		}
	}
	return wrong + int64(len(held)+len(counted)) // what is left also refers to chunks that are not in the table
}
