package datanode

import (
	"net/http"

	"github.com/dfs-go/dfs-go/datanode/internal/stripe"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// describeParity returns the size and checksum of a chunk. A parity chunk ends with a description of its stripe; if
// the chunk has one, describeParity returns that stripe too.
func (s *server) describeParity(id dfs.ChunkID) (found protocol.ChunkContent, err error) {
	chunk, err := s.store.OpenChunk(id)
	if err != nil {
		return found, err
	}
	defer chunk.Close() // only read from
	found.Stored = protocol.ChunkInfo(chunk.Info)
	if chunk.Size <= dfs.BlockSize {
		return found, nil // every shard of a stripe is larger than a block
	}
	tail := make([]byte, dfs.BlockSize) // no description is longer
	if _, err := (watchedChunk{s, chunk}).ReadAt(tail, chunk.Size-dfs.BlockSize); err != nil {
		return found, err
	}
	found.Stripe = stripe.Described(found.Stored, tail)
	return found, nil
}

// computeParity tells the leader which checksums the parity chunks of a stripe must have.
func (s *server) computeParity(w http.ResponseWriter, r *http.Request, account *admission.Account, layout *protocol.Stripe) error {
	if err := stripe.Check(layout); err != nil {
		return err
	}
	for i := range layout.Shards {
		layout.Shards[i].Holders = s.forward.nodes.resolve(r.Context(), layout.Shards[i].Holders)
	}
	place, err := s.assemblies.take(w, r, neverCut)
	if err != nil {
		return err
	}
	defer place.release()
	session, err := s.decoder.Open(layout)
	if err != nil {
		return err
	}
	defer session.Close()
	if err := account.Take(r.Context(), session.Memory()); err != nil {
		return err
	}
	parity, err := session.ComputeParity(r.Context())
	if err != nil {
		return err
	}
	var reply protocol.ContentReply
	for _, info := range parity {
		reply.Chunks = append(reply.Chunks, protocol.ChunkContent{Stored: info})
	}
	protocol.WriteJSON(w, http.StatusOK, reply)
	return nil
}
