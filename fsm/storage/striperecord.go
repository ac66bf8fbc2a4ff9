package storage

import (
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CodeStripes writes the stripes into a snapshot, or reads them. Call it after CodeChunks.
func (l *ChunkMap) CodeStripes(x *document.Coder) {
	document.Pipelined(x, "stripes", func() {
		l.Reader().Stripes(func(s *Stripe) bool {
			s.code(x)
			return x.Good()
		})
	}, func(s *Stripe) {
		*s = Stripe{Data: s.Data[:0]}
		s.code(x)
	}, func(s *Stripe) error {
		kept := *s // Pipelined reuses s and its Data
		kept.Data = slices.Clone(s.Data)
		return l.takeStripe(&kept)
	})
}

func (s *Stripe) code(x *document.Coder) {
	for x.Fields() {
		document.ID(x, "id", &s.ID)
		document.IDs(x, "data", &s.Data)
		document.Number(x, "parity", &s.Parity, dfs.MaxParityShards)
		document.Positive(x, "phase", &s.Phase, uint64(Dissolving))
		document.SomeInt(x, "unused_ms", &s.Unused)
		document.SomeHex(x, "replaces", &s.Replaces, document.IDDigits)
	}
}

// hasShard tells whether a chunk is a shard of a stripe that was read before. A chunk with references can only
// be a data shard, because takeStripe rejects referenced parity chunks. So one lookup is enough for it.
func (t *stripeTable) hasShard(id dfs.ChunkID, refs uint32) bool {
	if refs == 0 {
		return t.of(id) != nil
	}
	_, isData := t.byData.Get(id)
	return isData
}

// takeStripe validates a stripe that was read from a snapshot, and adds it.
func (l *ChunkMap) takeStripe(s *Stripe) error {
	if len(s.Data) > dfs.MaxDataShards || !s.Code().Coded() || s.Phase == 0 {
		return fmt.Errorf("stripe %s has no phase, or the impossible code %d+%d", s.ID, len(s.Data), s.Parity)
	}
	if s.Replaces != 0 {
		if err := l.checkReplacement(s); err != nil {
			return err
		}
	}
	shards := s.Shards()
	for i, id := range shards {
		c, known := l.Chunks.Get(id)
		_, garbage := l.Garbage.Get(id)
		isData := i < len(s.Data)
		usable := known && !garbage && c.Size != 0
		referencedParity := !isData && c.Refs > 0
		switch {
		case !usable || referencedParity:
			return fmt.Errorf("chunk %s cannot be a shard of stripe %s", id, s.ID)
		case isData && s.Replaces != 0: // a replacement shares its data chunks with the old stripe
		case l.stripes.hasShard(id, c.Refs) || slices.Contains(shards[:i], id):
			return fmt.Errorf("chunk %s is a shard twice", id)
		}
	}
	l.stripes.set(s)
	return nil
}
