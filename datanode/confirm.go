package datanode

import (
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const confirmationsAtATime = 2

// confirmChunks answers a node that is about to give replicas up: it tells which
// of the asked chunks are held, have just been read again and found good, and
// will stay. Confirmations have slots of their own and wait for nobody who
// trims, so nodes that ask each other never wait in a circle.
func (s *server) confirmChunks(w http.ResponseWriter, r *http.Request, request protocol.StatChunksRequest) error {
	ids := request.IDs
	if len(ids) > protocol.MaxVerifiedChunks {
		return dfs.Errorf(dfs.TooLarge, "%d chunks are too many to verify in one request: ask for at most %d", len(ids), protocol.MaxVerifiedChunks)
	}
	if err := s.mayConfirm(); err != nil {
		return err
	}
	place, err := s.confirmations.take(w, r, func() {})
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
			reply.Apart = request.Partner != 0 && s.store.ConfirmApart(id, request.Partner)
		}
		s.metrics.confirmations.WithLabelValues(result).Inc()
	}
	protocol.WriteJSON(w, http.StatusOK, reply)
	return nil
}

// mayConfirm tells why nobody should count on this node: a copy of a data
// directory must not stand in for the original, and disks that have failed to
// write may be about to fail altogether. If others are well, Confirm looks at
// the one that the chunk is on.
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

// verifyChunk takes a reader's suspicion. The response does not tell what becomes
// of it.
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
