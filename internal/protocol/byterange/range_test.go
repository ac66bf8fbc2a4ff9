package byterange_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"slices"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

// readFrom reads a range from a replica whose block checksums are right, in either form of response.
func readFrom(t *testing.T, replica []byte, blocks []dfs.Checksum, p byterange.Range, exact bool) ([]byte, error) {
	t.Helper()
	response := &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, ContentLength: -1}
	sent := p
	if exact {
		outer, err := p.Outer(blocks, func(i int) ([]byte, error) {
			return replica[i*dfs.BlockSize : min((i+1)*dfs.BlockSize, len(replica))], nil
		})
		if err != nil {
			t.Fatal(err)
		}
		response.Header.Set(protocol.HeaderOuterChecksums, outer.String())
	} else {
		sent = p.Blocks()
		response.Header.Set(protocol.HeaderBlocks, protocol.FormatBlocks(blocks))
	}
	if !p.Whole() {
		response.StatusCode = http.StatusPartialContent
		response.Header.Set("Content-Range", fmt.Sprintf("bytes %d-%d/%d", sent.From, sent.To-1, p.Size))
	}
	body, got := bytes.NewReader(replica[sent.From:sent.To]), make([]byte, p.Length())
	err := p.Read(response, func(data []byte) error {
		_, err := io.ReadFull(body, data)
		return err
	}, got)
	return got, err
}

func TestAFlippedBitInARangeOrItsBlocksIsFound(t *testing.T) {
	const seed = 5
	random := rand.New(rand.NewPCG(seed, 0))
	for _, size := range []int64{1, 100, dfs.BlockSize, dfs.BlockSize + 1, 3 * dfs.BlockSize, 5*dfs.BlockSize + 77} {
		data := make([]byte, size)
		_, _ = rand.NewChaCha8([32]byte{seed}).Read(data) // never fails
		var blocks []dfs.Checksum
		for block := range slices.Chunk(data, dfs.BlockSize) {
			blocks = append(blocks, dfs.ChecksumOf(block))
		}
		somewhere := func() int64 { // half of the time at the edge of a block
			at := random.Int64N(size)
			if random.IntN(2) == 0 {
				at = at/dfs.BlockSize*dfs.BlockSize + random.Int64N(3) - 1
			}
			return max(0, min(at, size-1))
		}
		for round := range 100 {
			a, b, exact := somewhere(), somewhere(), round%4 != 0
			p := byterange.New(protocol.LocatedChunk{ID: 1, Size: size, CRC32C: dfs.ChecksumOf(data)}, min(a, b), max(a, b)+1)
			if got, err := readFrom(t, data, blocks, p, exact); err != nil || !bytes.Equal(got, data[p.From:p.To]) {
				t.Fatalf("seed %d: %+v, exact %t: other bytes, or %v", seed, p, exact, err)
			}
			wide := p.Blocks()
			for _, at := range []int64{p.From, p.To - 1, wide.From, wide.To - 1, wide.From + random.Int64N(wide.Length())} {
				bit := byte(1) << random.IntN(8)
				data[at] ^= bit
				if _, err := readFrom(t, data, blocks, p, exact); dfs.CodeOf(err) != dfs.Corrupt {
					t.Fatalf("seed %d: %+v, exact %t, with byte %d damaged: %v", seed, p, exact, at, err)
				}
				data[at] ^= bit
			}
		}
	}
}
