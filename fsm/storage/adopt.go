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
		if outdated := l.stripes.of(shard.ID); outdated != nil { // CheckAdoption has found that it protects nothing
			l.dropStripe(now, outdated)
		}
	}
	for _, shard := range data {
		s.Data = append(s.Data, shard.ID)
		c := l.adoptChunk(shard)
		if c.Refs == 0 {
			s.Unused = now.Clock
		}
	}
	for _, shard := range parity {
		l.adoptChunk(shard)
	}
	l.Lost = chunk.Without(l.Lost, s.parityChunks()) // they are known again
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
	code := dfs.Redundancy{Data: uint8(len(data)), Parity: uint8(len(parity))}
	if !code.Coded() {
		return dfs.Errorf(dfs.Invalid, "%d+%d is not an erasure code", len(data), len(parity))
	}
	var sizes []int64
	used := false
	for i, shard := range data {
		hasSameID := func(other Stored) bool { return other.ID == shard.ID }
		repeated := slices.ContainsFunc(data[:i], hasSameID) || slices.ContainsFunc(parity, hasSameID)
		if repeated || !l.adoptableData(shard) {
			return dfs.Errorf(dfs.Invalid, "chunk %s is not what the parity describes", shard.ID)
		}
		if other := l.stripes.of(shard.ID); other != nil && l.protects(other) {
			return dfs.Errorf(dfs.Conflict, "chunk %s is in a stripe already", shard.ID)
		}
		sizes = append(sizes, shard.Size)
		if l.hasRefs(shard.ID) {
			used = true
		}
	}
	for i, shard := range parity {
		_, known := l.Chunks.Get(shard.ID)
		lost := !known && l.IsLost(shard.ID)
		consecutive := shard.ID == parity[0].ID+dfs.ChunkID(i)
		if !lost || !consecutive || shard.Size != dfs.ParitySize(sizes) {
			return dfs.Errorf(dfs.Invalid, "chunk %s is no parity from before the restore", shard.ID)
		}
	}
	if !used {
		return dfs.Errorf(dfs.Invalid, "stripe %s protects no file", parity[0].ID)
	}
	return nil
}

// adoptableData tells whether a chunk, as the parity describes it, can be a data shard of an adopted stripe.
func (l *ChunkMap) adoptableData(shard Stored) bool {
	c, known := l.Chunks.Get(shard.ID)
	switch {
	case !dfs.Codable(shard.Size):
		return false
	case !known: // its ID must have been issued
		return shard.ID != 0 && shard.ID < l.NextChunk
	case int64(c.Size) != shard.Size || c.Checksum != shard.Checksum:
		return false
	}
	return l.Committed(shard.ID) || l.Open.Unused(&c) // an open upload could still change it
}

// protects tells whether a stripe protects its data: it has been sealed, and a DataNode that is not down holds some
// of its parity. The history that was given up may have deleted all parity of a stripe that this state knows.
func (l *ChunkMap) protects(s *Stripe) bool {
	if s.Phase == Encoding {
		return false
	}
	for _, id := range s.parityChunks() {
		for _, num := range l.Reader().Holders(id) {
			if l.holds(num, id) {
				return true
			}
		}
	}
	return false
}
