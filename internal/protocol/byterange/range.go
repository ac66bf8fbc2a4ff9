package byterange

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// readStep is how many bytes are read and summed at a time: what a processor's cache holds.
const readStep = 256 << 10

// Range is a range of one chunk.
type Range struct {
	protocol.LocatedChunk
	From, To int64 // offsets in the chunk; To is exclusive
	At       int64 // the offset of the range in its file
}

// New returns the range for the bytes of a chunk from one offset to another.
func New(chunk protocol.LocatedChunk, from, to int64) Range {
	return Range{LocatedChunk: chunk, From: from, To: to}
}

// Length is how many bytes the range has.
func (p Range) Length() int64 { return p.To - p.From }

// Whole tells whether the range is all of its chunk.
func (p Range) Whole() bool { return p.Length() == p.Size }

// Blocks returns the range widened to whole blocks.
func (p Range) Blocks() Range {
	from := p.From / dfs.BlockSize * dfs.BlockSize
	to := (p.To + dfs.BlockSize - 1) / dfs.BlockSize * dfs.BlockSize // rounded up
	return Range{LocatedChunk: p.LocatedChunk, From: from, To: min(to, p.Size), At: p.At - (p.From - from)}
}

func (p Range) byteRange() string { return fmt.Sprintf("bytes=%d-%d", p.From, p.To-1) }

// Ask sets the headers of a request for the range. They name both the exact range and the whole blocks around it.
// The DataNode sends the exact range, or the blocks if it has to reconstruct the chunk. A whole chunk needs no
// headers.
func (p Range) Ask(header http.Header) {
	if p.Whole() {
		return
	}
	header.Set(protocol.HeaderExactRange, p.byteRange())
	header.Set("Range", p.Blocks().byteRange())
	header.Set(protocol.HeaderWantBlocks, protocol.WantBlocks)
}

// Read fills buffer, which has the length of the range, from a response to Ask. It calls fill for
// the next bytes of the body. Errors: those of fill, and Corrupt unless the bytes are verified.
func (p Range) Read(response *http.Response, fill func([]byte) error, buffer []byte) error {
	sent, around, err := p.accept(response)
	if err != nil {
		return err
	}
	// If whole blocks were sent, the bytes before and after the range are read only for the checksum.
	leading := make([]byte, p.From-sent.From)
	trailing := make([]byte, sent.To-p.To)
	sum := around.Before
	for _, part := range [][]byte{leading, buffer, trailing} {
		for step := range slices.Chunk(part, readStep) {
			if err := fill(step); err != nil {
				return err
			}
			sum = sum.Update(step)
		}
	}
	if sum = dfs.Combine(sum, around.After, p.Size-sent.To); sum != p.CRC32C {
		return dfs.Errorf(dfs.Corrupt, "with its bytes %d to %d, its replica has the checksum %s, not %s", sent.From, sent.To-1, sum, p.CRC32C)
	}
	return nil
}

// accept checks the headers of a response. It returns the range that the body has, and the checksums around that range.
func (p Range) accept(response *http.Response) (sent Range, around Outer, err error) {
	if p.Whole() {
		return p, Outer{}, p.expect(response, http.StatusOK, "")
	}
	// The DataNode sends either the exact range with the checksums around it, or whole blocks with the checksums of all
	// blocks.
	outerChecksums := response.Header.Get(protocol.HeaderOuterChecksums)
	isExact := outerChecksums != ""
	sent = p
	if !isExact {
		sent = p.Blocks()
	}
	contentRange := fmt.Sprintf("bytes %d-%d/%d", sent.From, sent.To-1, p.Size)
	if err := sent.expect(response, http.StatusPartialContent, contentRange); err != nil {
		return sent, around, err
	}
	if isExact {
		around, err = parseOuter(outerChecksums)
		return sent, around, err
	}
	blocks, err := protocol.ParseBlocks(response.Header.Get(protocol.HeaderBlocks), p.Size)
	if err != nil {
		return sent, around, dfs.Errorf(dfs.Corrupt, "its block checksums cannot be read: %w", err)
	}
	return sent, outerOfBlocks(blocks, sent), nil
}

// expect refuses a response about other bytes than were requested.
func (p Range) expect(response *http.Response, status int, contentRange string) error {
	if response.ContentLength >= 0 && response.ContentLength != p.Length() {
		return dfs.Errorf(dfs.Corrupt, "it sends %d bytes of its replica, not %d", response.ContentLength, p.Length())
	}
	if got := response.Header.Get("Content-Range"); response.StatusCode != status || got != contentRange {
		return dfs.Errorf(dfs.Corrupt, "it responded %d with the range %.60q, which was not requested", response.StatusCode, got)
	}
	return nil
}
