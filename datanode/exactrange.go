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

// narrow returns the exact range that a request names within a part, with the checksums by which the
// reader verifies it. Without that header it returns the part.
func narrow(r *http.Request, part byteRange, size int64, blocks []dfs.Checksum, readBlock func(int) ([]byte, error)) (byteRange, error) {
	text := r.Header.Get(protocol.HeaderExactRange)
	if text == "" {
		return part, nil
	}
	wanted, ok := dfs.ParseByteRange(text)
	start, length := wanted.Within(size)
	if !ok || length == 0 || start < part.start || start+length > part.start+part.length {
		return part, dfs.Errorf(dfs.Invalid, "the header %s is %.60q, which is no range within the requested bytes %d to %d",
			protocol.HeaderExactRange, text, part.start, part.start+part.length-1)
	}
	outer, err := byterange.New(protocol.LocatedChunk{Size: size}, start, start+length).Outer(blocks, readBlock)
	return byteRange{start: start, length: length, partial: true, outer: &outer}, err
}

// narrowStored is narrow for a chunk as it is stored. If the exact range lies in a block that had to be
// read into the buffer, it returns those bytes too.
func (s *server) narrowStored(r *http.Request, part byteRange, chunk *chunkstore.Chunk, buffer *[dfs.BlockSize]byte) (exact byteRange, data []byte, err error) {
	var block []byte // that was read last
	var start int64
	exact, err = narrow(r, part, chunk.Size, chunk.Blocks(), func(index int) ([]byte, error) {
		start = int64(index) * dfs.BlockSize
		block = buffer[:min(dfs.BlockSize, chunk.Size-start)]
		_, err := watchedChunk{s, chunk}.ReadAt(block, start)
		return block, err
	})
	from, to := exact.start-start, exact.start+exact.length-start
	if err != nil || block == nil || from < 0 || to > int64(len(block)) {
		return exact, nil, err
	}
	return exact, block[from:to], nil
}
