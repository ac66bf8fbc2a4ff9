package storage

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/internal/upload"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Reserve opens a pool of count chunks, and returns its ID and the first of them.
func (l *ChunkMap) Reserve(now Moment, count int) (dfs.UploadID, dfs.ChunkID) {
	id := l.Open.Next
	l.Open.Next++
	first := l.firstFreeID(count)
	for i := range count {
		l.Chunks.Set(first+dfs.ChunkID(i), chunk.Chunk{Upload: id})
	}
	l.NextChunk = first + dfs.ChunkID(count)
	l.Open.Pools.Set(id, &upload.Pool{First: first, Reserved: count, Left: count, Touched: now.Clock})
	l.Open.Pooled += count
	return id, first
}

// Put takes a chunk out of its pool and seals it as the whole content of a small file. The caller has validated
// it.
func (l *ChunkMap) Put(now Moment, id dfs.UploadID, stored *Stored) (sealed []dfs.ChunkID) {
	var u upload.Upload
	l.takeOut(id, stored.ID)
	l.seal(now, &u, stored)
	return u.Sealed
}

// takeOut takes a chunk out of its pool for good: once its file is deleted,
// nothing refers to it any more.
func (l *ChunkMap) takeOut(id dfs.UploadID, chunkID dfs.ChunkID) {
	taken, _ := l.Chunks.Get(chunkID) // it was checked
	taken.Upload = 0
	l.Chunks.Set(chunkID, taken)
	p, _ := l.Open.Pools.Get(id)
	rest := *p
	rest.Left--
	l.Open.Pooled--
	if rest.Left == 0 {
		l.Open.Pools.Delete(id)
		return
	}
	l.Open.Pools.Set(id, &rest)
}

// giveUpPool ends a pool. Its remaining chunks become garbage if a DataNode holds them, and are forgotten
// otherwise.
func (l *ChunkMap) giveUpPool(now Moment, id dfs.UploadID, p *upload.Pool) {
	l.Open.Pools.Delete(id)
	l.Open.Pooled -= p.Left
	for i := range p.Reserved {
		chunkID := p.First + dfs.ChunkID(i)
		if known, ok := l.Chunks.Get(chunkID); ok && known.Upload == id {
			l.settle(now, chunkID, &known)
		}
	}
}
