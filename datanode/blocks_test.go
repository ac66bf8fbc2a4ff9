package datanode_test

import (
	"bytes"
	"fmt"
	"net/http"
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The list comes when it is asked for, is the same whatever the range, and
// amounts to the checksum of the whole.
func TestBlockChecksums(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, d, _ := one(t, packing)
		for id, size := range map[dfs.ChunkID]int{1: 1, 2: dfs.BlockSize, 3: dfs.BlockSize + 1, 4: 300_000, 5: dfs.MaxChunkSize} {
			data := content(byte(id), size)
			put(t, d, id, data, "")
			if a := get(t, chunkURL(d, id), nil); a.header.Get(protocol.HeaderBlocks) != "" {
				t.Errorf("%d bytes: the list came unasked", size)
			}
			for _, r := range []string{"bytes=0-0", "bytes=-1", ""} {
				header := http.Header{"Range": {r}}
				header.Set(protocol.HeaderWantBlocks, protocol.WantBlocks)
				a := get(t, chunkURL(d, id), header)
				blocks, err := protocol.ParseBlocks(a.header.Get(protocol.HeaderBlocks), int64(size))
				if err != nil {
					t.Fatalf("%d bytes, range %q: %v", size, r, err)
				}
				checkBlocks(t, data, blocks)
			}
			if a := get(t, chunkURL(d, id), http.Header{http.CanonicalHeaderKey(protocol.HeaderWantBlocks): {"0"}}); a.header.Get(protocol.HeaderBlocks) != "" || !bytes.Equal(a.body, data) {
				t.Errorf("%d bytes: the list came when it was not wanted, or the bytes differ", size)
			}
		}
	})
}

func TestExactRanges(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, d, _ := one(t)
		data := content(1, 3*dfs.BlockSize)
		put(t, d, 1, data, "")
		ask := func(exact string) http.Header {
			return http.Header{"Range": {"bytes=65536-131071"}, protocol.HeaderExactRange: {exact}}
		}
		const block = dfs.BlockSize
		edges := []int{0, 1, block - 1, block, block + 1, 70000, 70010, 2 * block, 3*block - 1, 3 * block}
		for i, from := range edges {
			for _, to := range edges[i+1:] {
				a := get(t, chunkURL(d, 1), http.Header{protocol.HeaderExactRange: {fmt.Sprintf("bytes=%d-%d", from, to-1)}})
				outer := dfs.ChecksumOf(data[:from]).String() + "," + dfs.ChecksumOf(data[to:]).String()
				if !bytes.Equal(a.body, data[from:to]) || a.header.Get(protocol.HeaderOuterChecksums) != outer {
					t.Errorf("from %d to %d: %d bytes came with %v", from, to, len(a.body), a.header)
				}
			}
		}
		for _, bad := range []string{"x", "bytes=9-1", "bytes=65535-70000", "bytes=70000-", "bytes=999999-999999"} {
			if a := get(t, chunkURL(d, 1), ask(bad)); a.status != http.StatusBadRequest {
				t.Errorf("%q: %d", bad, a.status)
			}
		}
	})
}

func checkBlocks(t *testing.T, data []byte, blocks []dfs.Checksum) {
	t.Helper()
	var whole dfs.Checksum
	for i, sum := range blocks {
		block := data[i*dfs.BlockSize : min((i+1)*dfs.BlockSize, len(data))]
		if sum != dfs.ChecksumOf(block) {
			t.Fatalf("%d bytes: block %d has the checksum %s in the list", len(data), i, sum)
		}
		whole = dfs.Combine(whole, sum, int64(len(block)))
	}
	if whole != dfs.ChecksumOf(data) {
		t.Errorf("%d bytes: the list amounts to %s", len(data), whole)
	}
}
