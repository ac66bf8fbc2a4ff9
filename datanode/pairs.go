package datanode

import (
	"context"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const separationsAtATime = 4

// findSiblings asks the leader for the other shards of each chunk's stripe. It serves as chunkstore.Config.Siblings.
func (d *DataNode) findSiblings(ctx context.Context, ids []dfs.ChunkID) ([]protocol.Siblings, error) {
	ctx, cancel := context.WithTimeout(ctx, minTimeout)
	defer cancel()
	var reply protocol.SiblingsReply
	err := d.caller.Do(ctx, protocol.FindSiblings, leader.Request{Body: protocol.SiblingsRequest{ID: d.config.ID, Chunks: ids}, Out: &reply})
	return reply.Chunks, err
}

// separatePair serves the node that audits a stripe: it moves two shards to different disks if they share one,
// and then confirms that they are apart. A move that has begun continues even if the auditing node stops waiting,
// so that its next request succeeds.
func (s *server) separatePair(w http.ResponseWriter, r *http.Request, id, partner dfs.ChunkID) error {
	if err := s.mayConfirm(); err != nil {
		return err
	}
	place, err := s.separations.take(w, r, neverCut)
	if err != nil {
		return err
	}
	defer place.release()
	if err := s.store.Separate(r.Context(), id, partner); err != nil {
		return err
	}
	reply := protocol.StatChunksReply{Chunks: []protocol.ChunkInfo{}, Apart: true}
	if info, held := s.store.Stat(id); held {
		reply.Chunks = append(reply.Chunks, protocol.ChunkInfo(info))
	}
	protocol.WriteJSON(w, http.StatusOK, reply)
	return nil
}
