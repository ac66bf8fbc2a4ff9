package datanode

import (
	"crypto/sha256"
	"hash"
	"io"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
)

// chunkContents tells the leader the length, checksum and optionally the SHA-256 of the content of chunks, so
// that the leader need not trust a client's digest or compressor. With request.Stripe or request.Describe, it
// serves the parity requests of parity.go instead.
func (s *server) chunkContents(w http.ResponseWriter, r *http.Request) error {
	var request protocol.ContentRequest
	account := s.budget.Open(admission.Address(r.RemoteAddr))
	defer account.Close()
	if err := s.decode(w, r, protocol.ChunkContents, &account, &request); err != nil {
		return err
	}
	if len(request.IDs) > protocol.MaxContents {
		return dfs.Errorf(dfs.TooLarge, "%d chunks are too many for one request: ask for at most %d", len(request.IDs), protocol.MaxContents)
	}
	if request.Stripe != nil {
		return s.computeParity(w, r, &account, request.Stripe)
	}
	if err := account.Take(r.Context(), compressed.Memory); err != nil {
		return err
	}
	place, err := s.reads.take(w, r, neverCut)
	if err != nil {
		return err
	}
	defer place.release()
	reply := protocol.ContentReply{Chunks: make([]protocol.ChunkContent, len(request.IDs))}
	for i, id := range request.IDs {
		if r.Context().Err() != nil {
			return dfs.Errorf(dfs.Unavailable, "the request was canceled")
		}
		if request.Describe {
			reply.Chunks[i], err = s.describeParity(id)
		} else {
			reply.Chunks[i], err = s.examine(id, request.Digest)
		}
		if err != nil {
			reply.Chunks[i] = protocol.ChunkContent{Error: new(protocol.BodyOf(err))}
		}
	}
	protocol.WriteJSON(w, http.StatusOK, reply)
	return nil
}

// examine reads a whole chunk, decompressed if the ID asks for that, and describes its content.
func (s *server) examine(id dfs.ChunkID, withDigest bool) (found protocol.ChunkContent, err error) {
	chunk, err := s.store.OpenChunk(id.Stored())
	if err != nil {
		return found, err
	}
	defer chunk.Close() // only read from
	var sum contentSum
	if withDigest {
		sum.digest = sha256.New()
	}
	source := watchedChunk{s, chunk} // tells the store of read errors and hangs
	if id.IsDecompressed() {
		err = sum.addFrames(source, chunk.Size)
	} else {
		err = sum.addStored(source, protocol.ChunkInfo(chunk.Info))
	}
	if dfs.CodeOf(err) == dfs.Corrupt {
		s.maintenance.Suspect(chunk.ID) // has the chunk verified soon
	}
	if withDigest {
		sum.digest.Sum(sum.Digest[:0])
	}
	return protocol.ChunkContent{Stored: protocol.ChunkInfo(chunk.Info), Content: sum.Content}, err
}

// contentSum computes the length, the checksum and optionally the SHA-256 of the bytes that are written to it.
type contentSum struct {
	dfs.Content
	digest hash.Hash // may be nil
}

// Write implements io.Writer.
func (c *contentSum) Write(p []byte) (int, error) {
	c.Length += int32(len(p))
	c.Checksum = c.Checksum.Update(p)
	if c.digest == nil {
		return len(p), nil
	}
	return c.digest.Write(p)
}

// addStored adds the stored bytes of a chunk to an empty sum. It fails with Corrupt if their checksum is wrong.
func (c *contentSum) addStored(source io.ReaderAt, stored protocol.ChunkInfo) error {
	buffer := make([]byte, min(stored.Size, 2*dfs.BlockSize))
	_, err := io.CopyBuffer(c, io.NewSectionReader(source, 0, stored.Size), buffer)
	if err == nil && c.Checksum != stored.CRC32C {
		return dfs.Errorf(dfs.Corrupt, "chunk %s is damaged on this DataNode", stored.ID)
	}
	return err
}

// addFrames adds the decompressed content of a compressed chunk, block by block.
func (c *contentSum) addFrames(source io.ReaderAt, size int64) error {
	frames, err := compressed.NewReader(source, size)
	if err != nil {
		return err
	}
	for i := range frames.Blocks {
		block, err := frames.Block(i)
		if err != nil {
			return err
		}
		if _, err := c.Write(block); err != nil {
			return err
		}
	}
	return nil
}

// watchedChunk reads a chunk, and lets the store learn of a disk that fails or hangs.
type watchedChunk struct {
	s     *server
	chunk *chunkstore.Chunk
}

// ReadAt implements io.ReaderAt. It reports both success and failure to the store.
func (c watchedChunk) ReadAt(p []byte, offset int64) (int, error) {
	if err := c.read(p, offset); err != nil {
		return 0, err
	}
	c.s.store.ReadEnded(c.chunk, nil)
	return len(p), nil
}

// read fills p from the chunk. It reports a failure to the store, and leaves it to the caller to report success.
func (c watchedChunk) read(p []byte, offset int64) error {
	done := c.s.store.Reading(c.chunk, readTimeout)
	_, err := c.chunk.ReadAt(p, offset)
	done()
	if err != nil {
		c.s.store.ReadEnded(c.chunk, err)
		return dfs.Errorf(dfs.Internal, "chunk %s could not be read from the disk; read another replica%w", c.chunk.ID, dfs.Private(err, ""))
	}
	return nil
}

// sendDecompressed responds to a GET with the decompressed content of a chunk. The source reads the chunk's stored,
// compressed bytes. The caller has reserved compressed.Memory.
func (s *server) sendDecompressed(w http.ResponseWriter, r *http.Request, place *slot, source io.ReaderAt, stored protocol.ChunkInfo) (err error) {
	defer func() {
		if dfs.CodeOf(err) == dfs.Corrupt {
			s.maintenance.Suspect(stored.ID)
		}
	}()
	frames, err := compressed.NewReader(source, stored.Size)
	if dfs.CodeOf(err) == dfs.Corrupt {
		// A chunk that cannot be decompressed, but matches its checksum, is not damaged: it was never compressed.
		var sum contentSum
		if intact := sum.addStored(source, stored) == nil; intact {
			return dfs.Errorf(dfs.Invalid, "chunk %s is intact, but not compressed: ask for it by that ID", stored.ID)
		}
	}
	if err != nil {
		return err
	}
	part, ok := wantedPart(w, r, protocol.ChunkInfo{ID: stored.ID, Size: frames.Length, CRC32C: frames.Checksum})
	if !ok { // wantedPart has sent the refusal
		return nil
	}
	// The request may name an exact range within part.
	if part, err = narrow(r, part, frames.Length, frames.Blocks, frames.Block); err != nil {
		return err
	}
	control := http.NewResponseController(w)
	pace := paceOf(s.limits.BodyTimeout)
	started := time.Now()
	for at, end := part.start, part.start+part.length; at < end; {
		place.markWorking()
		block, err := frames.Block(int(at / dfs.BlockSize))
		if err != nil {
			return err
		}
		if at == part.start { // the header waits for the first block, so that an error can still be sent
			writeHead(w, r, part, frames.Length, frames.Blocks)
			if r.Method == http.MethodHead {
				return nil
			}
		}
		place.markIdle() // waiting for the client, so this request may be cut off
		if err := control.SetWriteDeadline(pace.deadline(started, at-part.start)); err != nil {
			return dfs.Errorf(dfs.Internal, "no deadline can be set: %w", err)
		}
		block = block[at%dfs.BlockSize:] // the range may begin inside a block
		n, err := w.Write(block[:min(int64(len(block)), end-at)])
		s.metrics.sent.Add(float64(n))
		at += int64(n)
		if err != nil {
			return sendError(stored.ID, at, err)
		}
	}
	return nil
}
