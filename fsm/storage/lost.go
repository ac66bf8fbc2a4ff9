package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Renew begins a new history of the cluster, after a restore or a recovery. The history that is given up may
// have issued further IDs, so the counters skip ahead: jump returns the new value of a counter. The skipped
// chunk IDs are lost from then on (see doc.go), and so are those of the uploads and pools that were open.
func (l *ChunkMap) Renew(now Moment, jump func(counter uint64) uint64) {
	lost := l.closeUploads(now)
	next := dfs.ChunkID(jump(uint64(l.NextChunk)))
	lost = append(lost, chunk.Range{First: l.NextChunk, Count: uint64(next - l.NextChunk)})
	l.NextChunk = next
	l.Open.Next = dfs.UploadID(jump(uint64(l.Open.Next)))
	l.Lost = chunk.Merged(append(lost, l.Lost...))
	l.Nodes.Renew(now.Clock)
}

// closeUploads removes all open uploads, pools and unsealed stripes from the state. The chunks that were allocated to
// them become lost, and their replicas become orphans. It returns the IDs of those chunks.
func (l *ChunkMap) closeUploads(now Moment) (lost []chunk.Range) {
	for _, u := range l.Open.Uploads.Scan { // an upload may hold references to chunks of existing files
		l.unseal(now, new(*u)) // on a copy, because unseal changes the upload
		l.releaseClaims(now, u)
	}
	ids := l.closeStripes()
	l.Chunks.Scan(func(id dfs.ChunkID, c *chunk.Chunk) bool {
		_, inUpload := l.Open.Uploads.Get(c.Upload)
		_, inPool := l.Open.Pools.Get(c.Upload)
		if inUpload || inPool {
			ids = append(ids, id)
		}
		return true
	})
	slices.Sort(ids)
	for _, id := range ids {
		lost = chunk.AppendID(lost, id)
	}
	// The IDs must be in l.Lost before makeOrphan runs, so that it keeps the chunks aside.
	l.Lost = chunk.Merged(append(slices.Clone(lost), l.Lost...))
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
		if _, unconfirmed := l.Unconfirmed.Delete(Replica{Node: num, Chunk: id}); unconfirmed {
			continue // the node has not reported it
		}
		l.Orphans.Set(OrphanReplica{num, id, now.Index})
		if n, ok := l.Nodes.Rows.Get(num); ok {
			changed := *n
			changed.Orphans++
			l.Nodes.Rows.Set(num, &changed)
		}
		l.countUnissued(id)
	}
}

// IsLost tells whether a history that was given up may have used the chunk ID, for a file that this state does
// not know.
func (l *ChunkMap) IsLost(id dfs.ChunkID) bool {
	return chunk.InRanges(l.Lost, id)
}

// DropLost turns chunks that are kept aside into ordinary orphans, which get deleted. It takes at most limit
// chunks with after < ID <= through, and returns the last ID taken and whether more remain.
//
// Only these IDs leave Lost. If a DataNode that was away later reports other lost chunks, those are kept aside,
// because nobody has agreed to delete them.
func (l *ChunkMap) DropLost(after, through dfs.ChunkID, limit int) (last dfs.ChunkID, more bool, err error) {
	if limit < 1 || limit > MaxSweep {
		return 0, false, dfs.Errorf(dfs.Invalid, "%d chunks cannot be let go in one step: choose 1 to %d", limit, MaxSweep)
	}
	var ids []dfs.ChunkID
	last = after
	if after < through { // so after+1 does not wrap
		l.Unissued.Ascend(after+1, func(id dfs.ChunkID, _ int) bool {
			if id > through || id >= l.NextChunk { // IDs from NextChunk on stay aside, so that no upload gets them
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
