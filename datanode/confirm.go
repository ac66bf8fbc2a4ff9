package datanode

import (
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const confirmationsAtATime = 2

// confirmChunks serves a node that is about to delete its own replicas. It lists the requested chunks that this node
// holds, has just verified, and promises to keep. Confirmations have slots of their own and never wait for a
// deletion, so nodes that ask each other cannot deadlock.
func (s *server) confirmChunks(w http.ResponseWriter, r *http.Request, request protocol.StatChunksRequest) error {
	ids := request.IDs
	if len(ids) > protocol.MaxVerifiedChunks {
		return dfs.Errorf(dfs.TooLarge, "%d chunks are too many to verify in one request: ask for at most %d", len(ids), protocol.MaxVerifiedChunks)
	}
	if err := s.mayConfirm(); err != nil {
		return err
	}
	place, err := s.confirmations.take(w, r, neverCut)
	if err != nil {
		return err
	}
	defer place.release()
	reply := protocol.StatChunksReply{Chunks: []protocol.ChunkInfo{}}
	for _, id := range ids {
		if r.Context().Err() != nil {
			return dfs.Errorf(dfs.Unavailable, "the client disconnected while its chunks were being verified")
		}
		info, ok := s.maintenance.Confirm(id, request.Lately)
		result := "refused"
		if ok {
			result = "confirmed"
			reply.Chunks = append(reply.Chunks, info)
			if request.Partner != 0 { // such a request has only one ID
				reply.Apart = s.store.ConfirmApart(id, request.Partner)
			}
		}
		s.metrics.confirmations.WithLabelValues(result).Inc()
	}
	protocol.WriteJSON(w, http.StatusOK, reply)
	return nil
}

// mayConfirm returns nil if other nodes may rely on the replicas of this node, and else the reason. The node must be
// accepted, since it may otherwise be a copy of another node's directories. It must be loaded. And some disk must be
// writable or merely full, since disks that fail to write may soon fail altogether. The disk of each single chunk is
// checked later, by maintenance.Worker.Confirm.
func (s *server) mayConfirm() error {
	if err := s.standing.check(); err != nil {
		return err
	}
	if err := s.store.Ready(); err != nil {
		return err
	}
	if err := s.store.Writable(); err != nil && dfs.CodeOf(err) != dfs.NoSpace {
		return err
	}
	return nil
}

// verifyChunk schedules the verification of a chunk that a reader suspects of being damaged. It responds at once,
// without the result.
func (s *server) verifyChunk(w http.ResponseWriter, r *http.Request) error {
	id, err := dfs.ParseChunkID(r.PathValue("id"))
	if err != nil {
		return err
	}
	if err := s.store.Ready(); err != nil {
		return err
	}
	id = id.Stored()
	if _, held := s.store.Stat(id); !held {
		return dfs.Errorf(dfs.NotFound, "chunk %s is not on this DataNode", id)
	}
	s.maintenance.Suspect(id)
	protocol.WriteJSON(w, http.StatusAccepted, protocol.Empty{})
	return nil
}
