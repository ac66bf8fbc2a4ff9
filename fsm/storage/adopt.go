package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// AdoptStripe rebuilds a sealed stripe that a restore has made the state forget. Its parity chunks are still on
// DataNodes, where they are kept aside (see doc.go). Data chunks that the state does not know become unused
// shards. Their IDs stay in Lost, so they are kept aside again when the stripe ends.
func (l *ChunkMap) AdoptStripe(now Moment, data, parity []Stored) error {
	if err := l.Reader().CheckAdoption(data, parity); err != nil {
		return err
	}
	s := &Stripe{ID: parity[0].ID, Parity: uint8(len(parity)), Phase: Sealed}
	for _, shard := range data {
		if outdated := l.stripes.of(shard.ID); outdated != nil {
			l.dropStripe(now, outdated)
		}
	}
	for _, shard := range data {
		s.Data = append(s.Data, shard.ID)
		if l.adoptChunk(shard).Refs == 0 {
			s.Unused = now.Clock
		}
	}
	for _, shard := range parity {
		l.adoptChunk(shard)
	}
	l.Lost = chunk.Without(l.Lost, s.Shards()[len(data):]) // the parity chunks are known again
	l.stripes.set(s)
	return nil
}

// adoptChunk makes sure that a shard is a known chunk, and is not listed as garbage. If the chunk was unknown,
// its orphans become its replicas.
func (l *ChunkMap) adoptChunk(shard Stored) chunk.Chunk {
	l.Garbage.Delete(shard.ID)
	c, known := l.Chunks.Get(shard.ID)
	if known {
		return c
	}
	c = chunk.Chunk{Size: int32(shard.Size), Checksum: shard.Checksum}
	for _, num := range l.Reader().Holders(shard.ID) {
		l.Orphans.Delete(OrphanReplica{Node: num, Chunk: shard.ID})
		old, _ := l.Nodes.Rows.Get(num)
		row := *old
		row.Orphans--
		if row.Forgotten { // it gets no replica: the sweep that removes its replicas may have passed this ID
			row.LetGo(shard.ID)
		} else {
			c.AddReplica(num)
		}
		l.Nodes.Rows.Set(num, &row)
	}
	l.Unissued.Delete(shard.ID)
	l.Chunks.Set(shard.ID, c)
	return c
}

// Holders returns the DataNodes that are said to hold a chunk, known or not.
func (r Reader) Holders(id dfs.ChunkID) (nums []chunk.NodeNum) {
	if c, known := r.chunkMap.Chunks.Get(id); known {
		return c.Replicas()
	}
	for num := range r.chunkMap.Nodes.Rows.Scan {
		if r.Reported(num, id) {
			nums = append(nums, num)
		}
	}
	return nums
}

// CheckAdoption returns the error with which AdoptStripe would fail. Each data chunk must either be known with
// the size and checksum that the parity describes, or be an issued ID that the state no longer knows. The
// parity chunks must have consecutive lost IDs, and a file must use at least one data chunk. Errors:
// dfs.Invalid for a stripe that will never be adopted, and dfs.Conflict.
func (r Reader) CheckAdoption(data, parity []Stored) error {
	l := r.chunkMap
	if code := (dfs.Redundancy{Data: uint8(len(data)), Parity: uint8(len(parity))}); !code.Coded() {
		return dfs.Errorf(dfs.Invalid, "%d+%d is not an erasure code", len(data), len(parity))
	}
	var sizes []int64
	used := false
	for i, shard := range data {
		c, known := l.Chunks.Get(shard.ID)
		matches := known && int64(c.Size) == shard.Size && c.Checksum == shard.Checksum && (l.Committed(shard.ID) || l.Open.Unused(&c))
		gone := !known && shard.ID != 0 && shard.ID < l.NextChunk
		repeated := slices.ContainsFunc(slices.Concat(data[:i], parity), func(other Stored) bool { return other.ID == shard.ID })
		if !matches && !gone || repeated || !dfs.Codable(shard.Size) {
			return dfs.Errorf(dfs.Invalid, "chunk %s is not what the parity describes", shard.ID)
		}
		if other := l.stripes.of(shard.ID); other != nil && !l.superseded(other) {
			return dfs.Errorf(dfs.Conflict, "chunk %s is in a stripe already", shard.ID)
		}
		sizes = append(sizes, shard.Size)
		used = used || c.Refs > 0
	}
	for i, shard := range parity {
		_, known := l.Chunks.Get(shard.ID)
		if known || !l.IsLost(shard.ID) || shard.ID != parity[0].ID+dfs.ChunkID(i) || shard.Size != dfs.ParitySize(sizes) {
			return dfs.Errorf(dfs.Invalid, "chunk %s is no parity from before the restore", shard.ID)
		}
	}
	if !used {
		return dfs.Errorf(dfs.Invalid, "stripe %s protects no file", parity[0].ID)
	}
	return nil
}

// superseded tells whether a stripe protects nothing: it is not sealed, or the history that was given
// up has deleted its parity.
func (l *ChunkMap) superseded(s *Stripe) bool {
	for _, id := range s.Shards()[len(s.Data):] {
		if slices.ContainsFunc(l.Reader().Holders(id), func(num chunk.NodeNum) bool { return l.holds(num, id) }) {
			return s.Phase == Encoding // some parity is left
		}
	}
	return true
}
