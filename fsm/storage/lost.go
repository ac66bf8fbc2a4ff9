package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Renew begins a new history. jump says where a counter goes on; the chunk IDs that are passed
// over are lost from then on, and so are those of the uploads and pools that were open.
func (l *ChunkMap) Renew(now Moment, jump func(counter uint64) uint64) {
	lost := l.closeUploads(now)
	next := dfs.ChunkID(jump(uint64(l.NextChunk)))
	lost = append(lost, chunk.Range{First: l.NextChunk, Count: uint64(next - l.NextChunk)})
	l.NextChunk = next
	l.Open.Next = dfs.UploadID(jump(uint64(l.Open.Next)))
	l.Lost = chunk.Merged(append(lost, l.Lost...))
	l.Nodes.Renew(now.Clock)
}

// closeUploads takes all open uploads and pools, and their chunks, out of the
// state, and returns the IDs of the chunks. What nodes hold of them are orphans
// of a lost history from then on.
func (l *ChunkMap) closeUploads(now Moment) (lost []chunk.Range) {
	for _, u := range l.Open.Uploads.Scan {
		l.unseal(now, new(*u)) // it may have adopted chunks of others
		l.releaseClaims(now, u)
	}
	ids := l.closeStripes()
	l.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		_, upload := l.Open.Uploads.Get(c.Upload)
		_, pool := l.Open.Pools.Get(c.Upload)
		if upload || pool {
			ids = append(ids, id)
		}
		return true
	})
	slices.Sort(ids)
	for _, id := range ids {
		lost = chunk.AppendID(lost, id)
	}
	l.Lost = chunk.Merged(append(slices.Clone(lost), l.Lost...)) // what becomes an orphan now is one of these
	for _, id := range ids {
		l.makeOrphan(now, id)
	}
	l.Open.Uploads.Clear()
	l.Open.Pools.Clear()
	l.Open.Promised, l.Open.Pooled = 0, 0
	return lost
}

// makeOrphan takes a chunk out of the table. The nodes that have reported it go
// on holding it, as an orphan.
func (l *ChunkMap) makeOrphan(now Moment, id dfs.ChunkID) {
	c, _ := l.Chunks.Get(id)
	l.Chunks.Delete(id)
	l.Garbage.Delete(id)
	for _, num := range c.Replicas() {
		if _, waiting := l.Unconfirmed.Delete(Replica{Node: num, Chunk: id}); waiting {
			continue // it is not among what the node reported
		}
		l.Orphans.Set(OrphanReplica{num, id, now.Index})
		if n, ok := l.Nodes.Rows.Get(num); ok {
			more := *n
			more.Orphans++
			l.Nodes.Rows.Set(num, &more)
		}
		l.countUnissued(id)
	}
}

// IsLost tells whether the chunk may have been given out, to another file than
// this state can know, by a history that was given up.
func (l *ChunkMap) IsLost(id dfs.ChunkID) bool {
	return chunk.InRanges(l.Lost, id)
}

// DropLost makes chunks that were kept aside orphans like others, which are
// deleted. Only they are not of a lost history any more: other chunks of it,
// which a DataNode that was away brings later, are kept, because nobody has
// agreed to lose those. It takes at most limit of those above after and up to through,
// and returns the last of them.
func (l *ChunkMap) DropLost(after, through dfs.ChunkID, limit int) (last dfs.ChunkID, more bool, err error) {
	if limit < 1 || limit > MaxSweep {
		return 0, false, dfs.Errorf(dfs.Invalid, "%d chunks cannot be let go in one step: choose 1 to %d", limit, MaxSweep)
	}
	var ids []dfs.ChunkID
	last = after
	if after < through {
		l.Unissued.Ascend(after+1, func(id dfs.ChunkID, _ int) bool {
			if id > through || id >= l.NextChunk {
				return false
			}
			if len(ids) == limit {
				more = true
				return false
			}
			ids = append(ids, id)
			return true
		})
	}
	for _, id := range ids {
		l.Unissued.Delete(id)
		last = id
	}
	l.Lost = chunk.Without(l.Lost, ids)
	return last, more, nil
}
