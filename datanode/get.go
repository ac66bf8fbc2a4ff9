package datanode

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/datanode/chunkstore/disk"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
	"github.com/dfs-go/dfs-go/internal/serve/edge"
)

// readTimeout is how long a piece of a response may exceed its write deadline before the disk counts as
// hanging. A slow reader cannot be the cause, since the deadline would have cut it off.
const readTimeout = 10 * time.Second

// getChunk sends a chunk or one range of it, and answers HEAD. The data is not
// verified here: the reader does that, against a checksum that it has from a
// NameNode. The reader of a range also asks for the checksums of the bytes outside that range.
func (s *server) getChunk(w http.ResponseWriter, r *http.Request) error {
	id, err := dfs.ParseChunkID(r.PathValue("id"))
	if err != nil {
		return err
	}
	if id.IsDecompressed() { // the ID asks for the content of a compressed chunk, which takes memory
		account := s.budget.Open(admission.Address(r.RemoteAddr))
		defer account.Close()
		if err := account.Take(r.Context(), compressed.Memory); err != nil {
			return err
		}
	}
	control := http.NewResponseController(w)
	place, err := s.reads.take(w, r, func() {
		_ = control.SetWriteDeadline(time.Now()) // fails only when the connection is closed
	})
	if err != nil {
		return err
	}
	if r.Header.Get(protocol.HeaderSalvage) != "" { // another DataNode wants what is left of a damaged chunk
		defer place.release()
		return s.getRemains(w, r, id)
	}
	chunk, err := s.store.OpenChunk(id.Stored())
	if dfs.CodeOf(err) == dfs.NotFound && s.mayDecode(r) { // reconstruct the chunk from its stripe
		place.release() // getDecoded takes a slot of another kind
		return s.getDecoded(w, r, id)
	}
	defer place.release()
	if err != nil {
		return err
	}
	defer chunk.Close() // only read from
	if id.IsDecompressed() {
		return s.sendDecompressed(w, r, place, watchedChunk{s, chunk}, protocol.ChunkInfo(chunk.Info))
	}
	return s.sendStored(w, r, control, place, chunk)
}

// sendStored responds with a chunk as it is stored, or with the requested range of it.
func (s *server) sendStored(
	w http.ResponseWriter, r *http.Request, control *http.ResponseController, place *slot, chunk *chunkstore.Chunk,
) error {
	part, ok := wantedPart(w, r, protocol.ChunkInfo(chunk.Info)) // sends the refusal itself
	if !ok {
		return nil
	}
	// For an exact range, the blocks at its two edges are read to compute the checksums of the bytes outside it. If
	// the range lies within such a block, data has its bytes already.
	buffer := edgeBlocks.Get().(*[dfs.BlockSize]byte)
	part, data, err := s.narrowStored(r, part, chunk, buffer)
	if data != nil {
		defer edgeBlocks.Put(buffer) // data points into the buffer
		writeHead(w, r, part, chunk.Size, chunk.Blocks())
		return s.sendBytes(w, r, place, chunk.ID, part, data)
	}
	edgeBlocks.Put(buffer) // not kept during a long download
	if err != nil {
		return err
	}
	writeHead(w, r, part, chunk.Size, chunk.Blocks())
	if r.Method == http.MethodHead {
		return nil
	}
	err = s.send(w, connOf(r), control, place, chunk, part)
	s.store.ReadEnded(chunk, err)
	return err
}

// wantedPart returns the range of a chunk that a request asks for, and sets the headers that every response about
// the chunk has. If the range is invalid, it responds with 416 and returns false.
func wantedPart(w http.ResponseWriter, r *http.Request, chunk protocol.ChunkInfo) (part byteRange, ok bool) {
	header := w.Header()
	header.Set("Accept-Ranges", "bytes")
	header.Set(protocol.HeaderChecksum, chunk.CRC32C.String())
	part, err := parseRange(r.Header, chunk.Size)
	if err != nil {
		header.Set("Content-Range", fmt.Sprintf("bytes */%d", chunk.Size))
		protocol.WriteJSON(w, http.StatusRequestedRangeNotSatisfiable, protocol.ErrorReply{Error: protocol.BodyOf(err)})
	}
	return part, err == nil
}

// writeHead writes the status and the headers for a part of a chunk. The size and the block checksums are those of
// the whole chunk.
func writeHead(w http.ResponseWriter, r *http.Request, part byteRange, size int64, blocks []dfs.Checksum) {
	header := w.Header()
	if part.outer != nil {
		header.Set(protocol.HeaderOuterChecksums, part.outer.String())
	} else if r.Header.Get(protocol.HeaderWantBlocks) == protocol.WantBlocks {
		header.Set(protocol.HeaderBlocks, protocol.FormatBlocks(blocks))
	}
	header.Set("Content-Type", "application/octet-stream")
	header.Set("Content-Length", strconv.FormatInt(part.length, 10))
	status := http.StatusOK
	if part.partial {
		status = http.StatusPartialContent
		header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", part.start, part.start+part.length-1, size))
	}
	w.WriteHeader(status)
}

// send copies a part of a chunk to the reader in pieces. Each piece gets a write deadline from the bytes sent
// so far (see pace), and the last deadline applies until the response is out.
func (s *server) send(w http.ResponseWriter, conn net.Conn, control *http.ResponseController, place *slot, chunk *chunkstore.Chunk, part byteRange) error {
	// Gathering TLS records into larger writes is faster but takes memory, so only some downloads may do it at a
	// time. The others do not wait for their turn: they send record by record.
	if s.gathering.Take(place.address) == nil {
		defer s.gathering.Give(place.address)
	} else {
		conn = nil // makes edge.Gather do nothing
	}
	defer edge.Gather(conn, 0) // 0 ends the gathering
	chunk.WillSend(part.start, part.length)
	pace, started := paceOf(s.limits.BodyTimeout), time.Now()
	for at, end := part.start, part.start+part.length; at < end; {
		place.markIdle() // waiting for the client, so this request may be cut off
		if err := control.SetWriteDeadline(pace.deadline(started, at-part.start)); err != nil {
			return dfs.Errorf(dfs.Internal, "no deadline can be set: %w", err)
		}
		done := s.store.Reading(chunk, s.limits.BodyTimeout+readTimeout)
		pieceSize := edge.Gather(conn, min(end-at, transferBuffer)) // gathering may shorten the piece
		n, err := chunk.Send(w, at, pieceSize)
		done()
		at += n
		s.metrics.sent.Add(float64(n))
		if err != nil {
			return sendError(chunk.ID, at, err)
		}
	}
	return nil
}

// sendBytes sends a part that is in memory, in one write with the header. The deadline of the header covers it.
func (s *server) sendBytes(w http.ResponseWriter, r *http.Request, place *slot, id dfs.ChunkID, part byteRange, data []byte) error {
	if r.Method == http.MethodHead {
		return nil
	}
	place.markIdle()
	n, err := w.Write(data)
	s.metrics.sent.Add(float64(n))
	if err != nil {
		return sendError(id, part.start+int64(n), err)
	}
	return nil
}

// sendError returns the error for a response that broke off at the given offset. It goes only to the log: the client
// just sees a short body. The code is Internal if the file ended early or was unreadable, and else Unavailable.
func sendError(id dfs.ChunkID, at int64, err error) error {
	code := dfs.Unavailable
	if errors.Is(err, io.EOF) || disk.IsUnreadable(err) {
		code = dfs.Internal
	}
	return dfs.Errorf(code, "chunk %s was sent only up to byte %d: %w", id, at, err)
}

// byteRange is the part of a chunk to send.
type byteRange struct {
	start   int64
	length  int64
	partial bool             // a range was requested, so the status is 206 even if the range is the whole chunk
	outer   *byterange.Outer // checksums of the bytes around an exact range; else nil
}

// parseRange parses a Range header of the form a-b, a- or -n. As RFC 9110 allows, it returns the whole chunk
// for other units, for several ranges, and for If-Range, which never matches because chunks have no validator.
func parseRange(header http.Header, size int64) (byteRange, error) {
	whole := byteRange{length: size}
	text, isBytes := strings.CutPrefix(header.Get("Range"), "bytes=")
	if !isBytes || header.Get("If-Range") != "" || strings.Contains(text, ",") {
		return whole, nil
	}
	wanted, ok := dfs.ParseByteRange("bytes=" + strings.TrimSpace(text))
	start, length := wanted.Within(size)
	if !ok || length == 0 {
		return whole, dfs.Errorf(dfs.Invalid, "%.60q is not a range of the chunk's %d bytes", text, size)
	}
	return byteRange{start: start, length: length, partial: true}, nil
}
