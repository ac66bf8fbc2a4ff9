package piece

import (
	"fmt"
	"net/http"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Piece is what is read of one chunk. Only whole blocks can be verified, so
// those around the wanted bytes are fetched, and only the wanted ones are
// handed out. Offsets are in bytes from the start of the chunk.
type Piece struct {
	protocol.LocatedChunk
	From, To   int64 // wanted
	Start, End int64 // fetched
	At         int64 // the offset of the wanted bytes in their file
}

// New returns the piece for the bytes of a chunk from one offset to another.
func New(chunk protocol.LocatedChunk, from, to int64) Piece {
	end := (to + dfs.BlockSize - 1) / dfs.BlockSize * dfs.BlockSize
	return Piece{
		LocatedChunk: chunk,
		From:         from,
		To:           to,
		Start:        from / dfs.BlockSize * dfs.BlockSize,
		End:          min(end, chunk.Size),
	}
}

// Length is how many bytes are fetched.
func (p Piece) Length() int64 { return p.End - p.Start }

// Wanted takes from the fetched bytes those that were wanted.
func (p Piece) Wanted(data []byte) []byte { return data[p.From-p.Start : p.To-p.Start] }

// Whole tells whether all of the chunk is fetched. Then its own checksum says
// whether it is right; otherwise those of its blocks are needed.
func (p Piece) Whole() bool { return p.Length() == p.Size }

// Ask puts into a request what the DataNode is to send.
func (p Piece) Ask(header http.Header) {
	if p.Whole() {
		return
	}
	header.Set("Range", fmt.Sprintf("bytes=%d-%d", p.Start, p.End-1))
	header.Set(protocol.HeaderWantBlocks, protocol.WantBlocks)
}

// Accept looks at an answer with data before its body is read, and returns the
// proof that the body has to pass.
func (p Piece) Accept(response *http.Response) (*Proof, error) {
	if response.ContentLength >= 0 && response.ContentLength != p.Length() {
		return nil, dfs.Errorf(dfs.Corrupt, "it sends %d bytes of its replica, not %d", response.ContentLength, p.Length())
	}
	if p.Whole() {
		return &Proof{sums: []dfs.Checksum{p.CRC32C}, each: p.Size, end: p.Size}, p.expect(response, http.StatusOK, "")
	}
	place := fmt.Sprintf("bytes %d-%d/%d", p.Start, p.End-1, p.Size)
	if err := p.expect(response, http.StatusPartialContent, place); err != nil {
		return nil, err
	}
	blocks, err := p.blocks(response.Header)
	if err != nil {
		return nil, err
	}
	return &Proof{sums: blocks[p.Start/dfs.BlockSize : (p.End+dfs.BlockSize-1)/dfs.BlockSize], each: dfs.BlockSize, at: p.Start, end: p.End}, nil
}

// expect refuses an answer about other bytes than were asked for.
func (p Piece) expect(response *http.Response, status int, place string) error {
	if got := response.Header.Get("Content-Range"); response.StatusCode != status || got != place {
		return dfs.Errorf(dfs.Corrupt, "it responded %d with the range %.60q, which was not requested", response.StatusCode, got)
	}
	return nil
}

// blocks takes the checksums of the blocks from an answer. They are as good as
// that of the whole chunk in the namespace when they amount to it.
func (p Piece) blocks(header http.Header) ([]dfs.Checksum, error) {
	blocks, err := protocol.ParseBlocks(header.Get(protocol.HeaderBlocks), p.Size)
	if err != nil {
		return nil, dfs.Errorf(dfs.Corrupt, "its block checksums cannot be read: %w", err)
	}
	var sum dfs.Checksum
	left := p.Size
	for _, block := range blocks {
		sum = dfs.Combine(sum, block, min(left, dfs.BlockSize))
		left -= dfs.BlockSize
	}
	if sum != p.CRC32C {
		return nil, dfs.Errorf(dfs.Corrupt, "its block checksums amount to %s, not %s", sum, p.CRC32C)
	}
	return blocks, nil
}

// Proof checks bytes while they come, and the processor's cache still has them.
type Proof struct {
	sums []dfs.Checksum // of the parts that follow each other, the current one first
	each int64          // bytes of a part; only the last of a chunk may have fewer
	at   int64          // offset of the next byte in the chunk
	end  int64          // where the bytes end
	sum  dfs.Checksum   // of the current part so far
}

// Add fails when data ends a part that is not what it should be. There must not
// be more data than was expected.
func (p *Proof) Add(data []byte) error {
	for len(data) > 0 {
		begin := p.at / p.each * p.each
		end := min(begin+p.each, p.end)
		n := min(int64(len(data)), end-p.at)
		p.sum = p.sum.Update(data[:n])
		p.at, data = p.at+n, data[n:]
		if p.at < end {
			return nil
		}
		if p.sum != p.sums[0] {
			return dfs.Errorf(dfs.Corrupt, "bytes %d to %d of its replica have the checksum %s, not %s", begin, end-1, p.sum, p.sums[0])
		}
		p.sums, p.sum = p.sums[1:], 0
	}
	return nil
}
