package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// ReplaceStripe allocates new parity for those chunks of a stripe that are in use, which data must
// list, and returns the ID of the new stripe. That one is dropped if another of its chunks is deleted
// before it is sealed.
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

func (l *ChunkMap) checkReplacement(s *Stripe) error {
	old, ok := l.stripes.byID.Get(s.Replaces)
	if !ok || old.Phase == Encoding || s.Phase != Encoding || l.Reader().BeingReplaced(old.ID) {
		return dfs.Errorf(dfs.Conflict, "stripe %s was given up, is not sealed, or is being replaced already", s.Replaces)
	}
	used := slices.DeleteFunc(slices.Clone(old.Data), func(id dfs.ChunkID) bool {
		c, _ := l.Chunks.Get(id)
		return c.Refs == 0
	})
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
