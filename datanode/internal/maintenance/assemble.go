package maintenance

import (
	"bytes"
	"context"
	"net/http"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
	"github.com/dfs-go/dfs-go/internal/protocol/compressed"
)

// This file serves requests to assemble a chunk: the DataNode fetches byte ranges of other chunks, and stores them as
// one new chunk. Of each range, Extent.Skip is its start in the source chunk, and Extent.Offset its start in the new
// one.

// rangesAtATime is how many ranges of one new chunk are fetched at once.
const rangesAtATime = 4

// CheckAssembly finds out whether a request to assemble a chunk makes sense.
func CheckAssembly(r *protocol.AssembleRequest) error {
	if r.ID == 0 || r.Size < 1 || r.Size > dfs.MaxChunkSize {
		return dfs.Errorf(dfs.Invalid, "a chunk with the ID %s and %d bytes is not possible", r.ID, r.Size)
	}
	end := int64(0) // of the previous range, in the new chunk
	for i, c := range r.Ranges {
		if !isValidRange(c, end, r.Size) {
			return dfs.Errorf(dfs.Invalid, "range %d is out of order, or does not lie within chunk %s and the new one", i, c.ID)
		}
		end = c.Extent.Offset + c.Extent.Length
	}
	return nil
}

// isValidRange tells whether a range is not empty, lies within its source chunk, and lies within the bytes from
// previousEnd to newSize of the new chunk.
func isValidRange(source protocol.LocatedChunk, previousEnd, newSize int64) bool {
	e := source.Extent
	if e == nil || source.Size > dfs.MaxChunkSize {
		return false
	}
	lengthFits := e.Length >= 1 && e.Length <= source.Size
	withinSource := e.Skip >= 0 && e.Skip <= source.Size-e.Length
	withinNew := e.Offset >= previousEnd && e.Offset <= newSize-e.Length
	return lengthFits && withinSource && withinNew
}

// Assemble stores a new chunk that is made of ranges of other chunks. The request must have passed CheckAssembly.
// Each range is verified against the checksum in the request.
func (w *Worker) Assemble(ctx context.Context, r *protocol.AssembleRequest) (chunkstore.Info, error) {
	writer, err := w.store.Create(r.ID, r.Size) // first, so that a full disk costs no transfer
	if err != nil {
		return chunkstore.Info{}, err
	}
	defer writer.Abort()
	data := make([]byte, r.Size)
	fetches, ctx := errgroup.WithContext(ctx)
	fetches.SetLimit(rangesAtATime)
	for _, s := range spansOf(r.Ranges) {
		fetches.Go(func() error { return w.commands.fetcher.fetchSpan(ctx, s, data) })
	}
	if err := fetches.Wait(); err != nil {
		return chunkstore.Info{}, err
	}
	if r.Compress {
		if smaller := compressed.Compress(data); smaller != nil {
			writer.Abort() // it was created for the uncompressed size
			return w.storeCompressed(r.ID, smaller, data)
		}
	}
	if _, err := writer.Write(data); err != nil {
		return chunkstore.Info{}, err
	}
	return writer.Commit(dfs.ChecksumOf(data))
}

// storeCompressed stores a compressed chunk, after comparing the checksum in its frame table with that of the
// uncompressed content. The leader has the frames themselves checked later.
func (w *Worker) storeCompressed(id dfs.ChunkID, chunk, content []byte) (chunkstore.Info, error) {
	frames, err := compressed.NewReader(bytes.NewReader(chunk), int64(len(chunk)))
	if err != nil {
		return chunkstore.Info{}, err
	}
	if frames.Checksum != dfs.ChecksumOf(content) {
		return chunkstore.Info{}, dfs.Errorf(dfs.Internal, "chunk %s was compressed wrongly", id)
	}
	return w.store.Put(id, chunk, dfs.ChecksumOf(chunk))
}

// spansOf joins ranges of one chunk that lie within two blocks of each other into a span, which takes one request.
func spansOf(ranges []protocol.LocatedChunk) []byterange.Span {
	pieces := make([]byterange.Range, len(ranges))
	for i, c := range ranges {
		pieces[i] = byterange.New(c, c.Extent.Skip, c.Extent.Skip+c.Extent.Length)
		pieces[i].At = c.Extent.Offset
	}
	return byterange.Join(pieces, 2*dfs.BlockSize)
}

// fetchSpan reads a span from the first replica that is good, and copies each of its ranges to its place in into,
// the content of the new chunk.
func (f *fetcher) fetchSpan(ctx context.Context, s byterange.Span, into []byte) error {
	data := make([]byte, s.Length())
	err := dfs.Errorf(dfs.Unavailable, "no DataNode is known to hold it")
	for _, source := range s.Locations {
		if err = f.fetchRange(ctx, source, s.Range, data); err == nil {
			s.Scatter(data, into, 0)
			return nil
		}
	}
	return dfs.Errorf(dfs.Unavailable, "chunk %s cannot be read: %w", s.ID, err)
}

// fetchRange reads a range of a chunk from one source into data, and verifies it.
func (f *fetcher) fetchRange(ctx context.Context, source protocol.Target, part byterange.Range, data []byte) error {
	header := make(http.Header)
	part.Ask(header) // sets the headers that request the range
	download, err := f.remote().Get(ctx, source, part.ID, header)
	if err != nil {
		return err
	}
	defer download.Close()
	return part.Read(download.Response, download.Fill, data)
}
