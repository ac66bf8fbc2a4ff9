package datanode

import (
	"net/http"
	"sync"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// A reader that wants a range which is not aligned to blocks names it in protocol.HeaderExactRange. The
// DataNode then sends only those bytes, plus the checksums of the bytes outside the range (byterange.Outer),
// with which the reader verifies the range against the checksum of the whole chunk.

// edgeBlocks hold a block in which an exact range begins or ends.
var edgeBlocks = sync.Pool{New: func() any { return new([dfs.BlockSize]byte) }}

// narrow returns the range that the request names in protocol.HeaderExactRange, with the checksums of the bytes
// outside it. That range must lie within part, the range of the Range header. Without an exact range, narrow returns
// part. The size and the block checksums are those of the whole chunk, and readBlock returns a block by its index.
func narrow(r *http.Request, part byteRange, size int64, blocks []dfs.Checksum, readBlock func(int) ([]byte, error)) (byteRange, error) {
	text := r.Header.Get(protocol.HeaderExactRange)
	if text == "" {
		return part, nil
	}
	wanted, ok := dfs.ParseByteRange(text)
	start, length := wanted.Within(size)
	withinPart := start >= part.start && start+length <= part.start+part.length
	if !ok || length == 0 || !withinPart {
		return part, dfs.Errorf(dfs.Invalid, "the header %s is %.60q, which is no range within the requested bytes %d to %d",
			protocol.HeaderExactRange, text, part.start, part.start+part.length-1)
	}
	exact := byterange.New(protocol.LocatedChunk{Size: size}, start, start+length)
	outer, err := exact.Outer(blocks, readBlock)
	return byteRange{start: start, length: length, partial: true, outer: &outer}, err
}

// narrowStored calls narrow for a chunk of the store, and reads the blocks that narrow needs into buffer. If the
// whole exact range lies in the block that was read last, data is that range within buffer. Otherwise data is nil.
func (s *server) narrowStored(r *http.Request, part byteRange, chunk *chunkstore.Chunk, buffer *[dfs.BlockSize]byte) (exact byteRange, data []byte, err error) {
	var block []byte     // the block that was read last
	var blockStart int64 // its offset in the chunk
	exact, err = narrow(r, part, chunk.Size, chunk.Blocks(), func(index int) ([]byte, error) {
		blockStart = int64(index) * dfs.BlockSize
		block = buffer[:min(dfs.BlockSize, chunk.Size-blockStart)]
		_, err := watchedChunk{s, chunk}.ReadAt(block, blockStart)
		return block, err
	})
	if err != nil || block == nil {
		return exact, nil, err
	}
	from := exact.start - blockStart
	to := from + exact.length
	if from < 0 || to > int64(len(block)) {
		return exact, nil, nil
	}
	return exact, block[from:to], nil
}
