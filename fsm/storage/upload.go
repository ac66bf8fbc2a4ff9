package storage

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Stored is a chunk that has been stored, with the nodes that hold it
// durably.
type Stored struct {
	ID       dfs.ChunkID
	Size     int64
	Checksum dfs.Checksum
	Nodes    []chunk.NodeNum
}

// Code writes or reads the chunk as it stands in the log.
func (c *Stored) Code(x *codec.Coder) {
	x.ChunkID(&c.ID)
	x.Int(&c.Size)
	x.Uint32((*uint32)(&c.Checksum))
	codec.Nodes(x, &c.Nodes)
}

// Begin opens the upload u, and allocates a chunk for each list of targets. It returns the IDs of the upload and of
// the first chunk.
func (l *ChunkMap) Begin(u *upload.Upload, targets [][]chunk.NodeNum) (dfs.UploadID, dfs.ChunkID) {
	id := l.Open.Next
	l.Open.Next++
	first := l.Allocate(u, id, targets)
	l.Open.Uploads.Set(id, u)
	return id, first
}

// Extend allocates a further chunk to an open upload for each list of targets, and returns the ID of the first.
func (l *ChunkMap) Extend(now Moment, id dfs.UploadID, u *upload.Upload, targets [][]chunk.NodeNum) dfs.ChunkID {
	changed := touchedCopy(now, u)
	first := l.Allocate(changed, id, targets)
	l.Open.Uploads.Set(id, changed)
	return first
}

// touchedCopy returns a copy of u whose Touched is renewed.
func touchedCopy(now Moment, u *upload.Upload) *upload.Upload {
	changed := *u
	changed.Touched = max(now.Clock, u.Touched+1) // it must rise even if the clock has not, for Expire to see it
	return &changed
}

// Allocate gives u a new chunk for each list of targets and returns the first.
// Their IDs follow each other.
func (l *ChunkMap) Allocate(u *upload.Upload, id dfs.UploadID, targets [][]chunk.NodeNum) dfs.ChunkID {
	first := l.firstFreeID(len(targets))
	for i, nodes := range targets {
		chunkID := first + dfs.ChunkID(i)
		l.Chunks.Set(chunkID, chunk.Chunk{Upload: id})
		u.Allocated = append(u.Allocated, upload.Allocation{ID: chunkID, Targets: nodes})
	}
	l.NextChunk = first + dfs.ChunkID(len(targets))
	u.Promised += len(targets)
	l.Open.Promised += len(targets)
	return first
}

// firstFreeID returns the first of count consecutive chunk IDs that can be issued. It skips the IDs of orphans that
// are kept aside, because two contents under one ID could not be told apart.
func (l *ChunkMap) firstFreeID(count int) dfs.ChunkID {
	first := l.NextChunk
	l.Unissued.Ascend(first, func(taken dfs.ChunkID, _ int) bool {
		if taken-first >= dfs.ChunkID(count) { // the run fits before this orphan
			return false
		}
		first = taken + 1
		return true
	})
	return first
}

// Commit seals chunks that CheckCommit has accepted, and returns the changed upload. Position 0 starts the
// file's list anew. After the final commit, the caller makes the file and calls Finish.
func (l *ChunkMap) Commit(now Moment, id dfs.UploadID, u *upload.Upload, position int, chunks []Stored, final bool) *upload.Upload {
	changed := touchedCopy(now, u)
	if position == 0 {
		l.unseal(now, changed)
	}
	for i := range chunks {
		l.seal(now, changed, &chunks[i])
	}
	if !final {
		l.Open.Uploads.Set(id, changed)
	}
	return changed
}

// Adopt appends chunks of an existing file to an open upload, which takes a reference to each. Position 0
// starts the upload's list anew.
func (l *ChunkMap) Adopt(now Moment, id dfs.UploadID, u *upload.Upload, position int, ids []dfs.ChunkID) {
	changed := touchedCopy(now, u)
	if position == 0 {
		l.unseal(now, changed)
	}
	l.Chunks.Retain(ids)
	for _, adopted := range ids {
		known, _ := l.Chunks.Get(adopted)
		changed.Size += int64(known.Length())
	}
	changed.Sealed = append(changed.Sealed, ids...)
	l.Open.Sealed += len(ids)
	l.Open.Uploads.Set(id, changed)
}

// seal appends a stored chunk to the file of an upload, which holds a reference to the chunk from then on. The caller
// has validated the chunk.
func (l *ChunkMap) seal(now Moment, u *upload.Upload, stored *Stored) {
	c, _ := l.Chunks.Get(stored.ID)
	if deduplicated := len(stored.Nodes) == 0; deduplicated { // the chunk only gains a reference
		if c.Refs < chunk.StuckRefs {
			c.Refs++
		}
	} else {
		fromPool := c.Upload == 0               // the chunks of a pool are never promised
		if !fromPool && c.ReplicaCount() == 0 { // it gets its first replicas, so it is promised no longer
			u.Promised--
			l.Open.Promised--
		}
		c.Size, c.Checksum = int32(stored.Size), stored.Checksum
		c.Refs = 1
	}
	for _, num := range stored.Nodes {
		if added := c.AddReplica(num); added {
			l.Unconfirmed.Set(Replica{num, stored.ID, now.Clock})
		}
	}
	l.Chunks.Set(stored.ID, c)
	u.Sealed = append(u.Sealed, stored.ID)
	u.Size += int64(c.Length())
	l.Open.Sealed++
}

// unseal empties the upload's list of sealed chunks, and releases its references to them.
func (l *ChunkMap) unseal(now Moment, u *upload.Upload) {
	l.Release(now, u.Sealed)
	l.Open.Sealed -= len(u.Sealed)
	u.Sealed, u.Size = nil, 0
}

// HandOver takes note that a file has taken over the references of sealed chunks.
func (l *ChunkMap) HandOver(sealed []dfs.ChunkID) { l.Open.Sealed -= len(sealed) }

// Finish ends an upload that has become a file. If some allocated chunks may have stayed out of the file, it
// settles them, so that they become garbage.
func (l *ChunkMap) Finish(now Moment, id dfs.UploadID, u *upload.Upload) {
	l.Open.End(id, u)
	l.releaseClaims(now, u)
	// Comparing the counts finds left-over chunks only if all sealed chunks are the upload's own.
	if len(u.Allocated) > len(u.Sealed) || mayShareChunks(u) {
		l.settleAllocated(now, u)
	}
}

// mayShareChunks tells whether an upload may hold chunks that another upload has allocated. A Late upload can adopt
// such chunks, and a Dedup upload can claim them.
func mayShareChunks(u *upload.Upload) bool { return !u.Late.IsZero() || u.Dedup }

// Expire gives up an idle upload or pool. touched is the value of Touched that the caller has seen. If Touched has
// risen since, the upload is active again, and Expire does nothing.
func (l *ChunkMap) Expire(now Moment, id dfs.UploadID, touched int64) {
	if u, ok := l.Open.Uploads.Get(id); ok && u.Touched <= touched {
		l.GiveUp(now, id, u)
	}
	if p, ok := l.Open.Pools.Get(id); ok && p.Touched <= touched {
		l.giveUpPool(now, id, p)
	}
}

// GiveUp ends an upload without a file.
func (l *ChunkMap) GiveUp(now Moment, id dfs.UploadID, u *upload.Upload) {
	ended := *u // unseal changes the upload, which copies of the table share
	l.unseal(now, &ended)
	l.releaseClaims(now, u)
	l.Open.End(id, u)
	l.settleAllocated(now, &ended)
}

// settleAllocated settles the chunks of an upload that is over.
func (l *ChunkMap) settleAllocated(now Moment, u *upload.Upload) {
	for _, a := range u.Allocated {
		if known, ok := l.Chunks.Get(a.ID); ok {
			l.settle(now, a.ID, &known)
		}
	}
}
