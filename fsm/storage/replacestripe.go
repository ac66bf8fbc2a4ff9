package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ReplaceStripe begins a new stripe over the data chunks of the stripe old that are still in use, and returns its ID.
// data must list exactly those chunks. The new stripe is dropped if one of them loses its last reference before the
// stripe is sealed.
func (l *ChunkMap) ReplaceStripe(old dfs.ChunkID, data []dfs.ChunkID) (dfs.ChunkID, error) {
	s := &Stripe{Data: data, Phase: Encoding, Replaces: old}
	if err := l.checkReplacement(s); err != nil {
		return 0, err
	}
	s.Parity = l.stripes.of(old).Parity
	if !s.Code().Coded() {
		return 0, dfs.Errorf(dfs.Invalid, "%d+%d is not an erasure code", len(data), s.Parity)
	}
	sizes := make([]int64, len(data))
	for i, id := range data {
		c, _ := l.Chunks.Get(id)
		sizes[i] = int64(c.Size)
	}
	return l.addStripe(s, sizes), nil
}

// checkReplacement makes sure that s may replace the stripe s.Replaces.
func (l *ChunkMap) checkReplacement(s *Stripe) error {
	old, ok := l.stripes.byID.Get(s.Replaces)
	replaceable := ok && old.Phase != Encoding && !l.Reader().BeingReplaced(old.ID)
	if !replaceable || s.Phase != Encoding { // a stripe that is read from a snapshot may claim any phase
		return dfs.Errorf(dfs.Conflict, "stripe %s was given up, is not sealed, or is being replaced already", s.Replaces)
	}
	used := slices.DeleteFunc(slices.Clone(old.Data), func(id dfs.ChunkID) bool { return !l.hasRefs(id) })
	if !slices.Equal(used, s.Data) {
		return dfs.Errorf(dfs.Conflict, "other chunks of stripe %s are in use than its replacement has", old.ID)
	}
	return nil
}

func (l *ChunkMap) dropReplacement(now Moment, old *Stripe) {
	if id, ok := l.stripes.replacement.Get(old.ID); ok {
		l.dropStripe(now, l.stripes.of(id))
	}
}

// ReplacementOf returns the stripe that is being encoded to take the place of another, nil for none.
func (r Reader) ReplacementOf(stripe dfs.ChunkID) *Stripe {
	if id, ok := r.chunkMap.stripes.replacement.Get(stripe); ok {
		return r.chunkMap.stripes.of(id)
	}
	return nil
}

// BeingReplaced tells whether another stripe is being encoded to take the place of this one.
func (r Reader) BeingReplaced(stripe dfs.ChunkID) bool {
	_, ok := r.chunkMap.stripes.replacement.Get(stripe)
	return ok
}
