package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func (c *ReserveChunks) apply(s *State) (Result, error) {
	if c.Count < 1 || c.Count > dfs.MaxChunksPerAllocation {
		return Result{}, dfs.Errorf(dfs.Invalid, "%d chunks cannot be reserved at once: ask for 1 to %d", c.Count, dfs.MaxChunksPerAllocation)
	}
	if !s.MayReserve(c.Count) {
		return Result{}, dfs.Errorf(dfs.OverLimit, "%d chunks are reserved for small files and in none yet; no more than %d can be", s.pooled, maxPooled)
	}
	id := s.nextUpload
	s.nextUpload++
	first := s.unclaimed(c.Count)
	for i := range c.Count {
		s.chunks.Set(first+dfs.ChunkID(i), chunk.Chunk{Upload: id})
	}
	s.nextChunk = first + dfs.ChunkID(c.Count)
	s.pools.Set(id, &pool{first: first, reserved: c.Count, left: c.Count, touched: s.clock})
	s.pooled += c.Count
	return Result{Upload: id, First: first, Count: c.Count}, nil
}

// A small file is an upload that begins and ends in one step.
func (c *PutFile) apply(s *State) (Result, error) {
	if err := checkFile(c.Path, c.Replication, c.ChunkSize); err != nil {
		return Result{}, err
	}
	d, err := s.destination(c.Path, c.Overwrite, c.Terms)
	if err != nil {
		return Result{}, err
	}
	made := payload{replication: c.Replication, chunkSize: c.ChunkSize}
	if c.Pool != 0 {
		if err := c.checkChunk(s, d.Old.Version()); err != nil {
			return Result{}, err
		}
		made.size, made.chunks = c.Chunk.Size, 1
	}
	if err := s.draft(&d, made); err != nil {
		return Result{}, err
	}
	var u upload
	if c.Pool != 0 {
		s.takeOut(c.Pool, c.Chunk.ID)
		s.seal(&u, &c.Chunk)
	}
	return s.publish(&d, &u), nil
}

// checkChunk makes sure that the chunk can become the file, where base stands.
func (c *PutFile) checkChunk(s *State, base uint64) error {
	known, ok := s.chunks.Get(c.Chunk.ID)
	if _, open := s.pools.Get(c.Pool); !open || !ok || known.Upload != c.Pool {
		return dfs.Errorf(dfs.Conflict, "chunk %s is not reserved any more: a file has it, or the reservation has expired; upload the file again", c.Chunk.ID)
	}
	if base != c.Base && c.Terms == nil {
		return dfs.Errorf(dfs.Conflict, "%s was changed by someone else during the upload; look at it, then upload again", c.Path)
	}
	return s.checkStored(&c.Chunk, c.Replication, c.ChunkSize)
}

// takeOut takes a chunk out of its pool for good: once its file is deleted,
// nothing refers to it any more.
func (s *State) takeOut(id dfs.UploadID, chunkID dfs.ChunkID) {
	taken, _ := s.chunks.Get(chunkID) // checkChunk has seen it
	taken.Upload = 0
	s.chunks.Set(chunkID, taken)
	p, _ := s.pools.Get(id)
	rest := *p
	rest.left--
	s.pooled--
	if rest.left == 0 {
		s.pools.Delete(id)
		return
	}
	s.pools.Set(id, &rest)
}

// giveUpPool ends a pool. What is left of it is garbage where it was stored.
func (s *State) giveUpPool(id dfs.UploadID, p *pool) {
	s.pools.Delete(id)
	s.pooled -= p.left
	for i := range p.reserved {
		chunkID := p.first + dfs.ChunkID(i)
		if known, ok := s.chunks.Get(chunkID); ok && known.Upload == id {
			s.settle(chunkID, &known)
		}
	}
}
