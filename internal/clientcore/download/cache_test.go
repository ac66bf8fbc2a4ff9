package download

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/byterange"
)

func TestTheCacheTellsChunksWithTheSameIDApart(t *testing.T) {
	byteRangeOf := func(content string) byterange.Range {
		chunk := protocol.LocatedChunk{ID: 7, Size: int64(len(content)), CRC32C: dfs.Checksum(0).Update([]byte(content))}
		return byterange.New(chunk, 0, chunk.Size)
	}
	cache, buffer := newBlockCache(1<<20), make([]byte, 6)
	cache.put(byteRangeOf("before"), []byte("before"))
	if cache.get(byteRangeOf("after!"), buffer) {
		t.Errorf("a chunk that got the ID after a rollback is read as %q", buffer)
	}
	if !cache.get(byteRangeOf("before"), buffer) || string(buffer) != "before" {
		t.Errorf("the cached chunk is read as %q", buffer)
	}
}
