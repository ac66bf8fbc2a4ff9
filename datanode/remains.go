package datanode

import (
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// getRemains serves a DataNode that salvages a damaged chunk (protocol.HeaderSalvage). It sends a range of whatever is
// left of the chunk here, also in quarantine. The bytes may be wrong.
func (s *server) getRemains(w http.ResponseWriter, r *http.Request, id dfs.ChunkID) error {
	checksum, err := dfs.ParseChecksum(r.Header.Get(protocol.HeaderSalvage))
	if err != nil {
		return err
	}
	part, err := parseRange(r.Header, dfs.MaxChunkSize) // the size of a damaged chunk may be unknown
	if err != nil || part.start%dfs.BlockSize != 0 || part.length > protocol.MaxSalvageRange {
		return dfs.Errorf(dfs.Invalid, "%s needs a range that begins at a block and has at most %d bytes", protocol.HeaderSalvage, protocol.MaxSalvageRange)
	}
	account := s.budget.Open(admission.Address(r.RemoteAddr))
	defer account.Close()
	if err := account.Take(r.Context(), part.length); err != nil {
		return err
	}
	remains, err := s.store.Remains(id, checksum, part.start, part.length)
	if err != nil {
		return err
	}
	if err := http.NewResponseController(w).SetWriteDeadline(time.Now().Add(s.limits.BodyTimeout)); err != nil {
		return dfs.Errorf(dfs.Internal, "no deadline can be set: %w", err)
	}
	header := w.Header()
	if remains.Blocks != nil {
		header.Set(protocol.HeaderBlocks, protocol.FormatBlocks(remains.Blocks))
	}
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Length", strconv.FormatInt(part.length, 10))
	header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/*", part.start, part.start+part.length-1))
	w.WriteHeader(http.StatusPartialContent)
	n, err := w.Write(remains.Data)
	s.metrics.sent.Add(float64(n))
	if err != nil {
		return sendError(id, part.start+int64(n), err)
	}
	return nil
}
