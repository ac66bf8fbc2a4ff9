package download

import (
	"testing"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/piece"
)

func TestTheCacheTellsChunksWithTheSameIDApart(t *testing.T) {
	pieceOf := func(content string) piece.Piece {
		chunk := protocol.LocatedChunk{ID: 7, Size: int64(len(content)), CRC32C: dfs.Checksum(0).Update([]byte(content))}
		return piece.New(chunk, 0, chunk.Size)
	}
	cache, buffer := newBlockCache(1<<20), make([]byte, 6)
	cache.put(pieceOf("before"), []byte("before"))
	if cache.get(pieceOf("after!"), buffer) {
		t.Errorf("a chunk that got the ID after a rollback is read as %q", buffer)
	}
	if !cache.get(pieceOf("before"), buffer) || string(buffer) != "before" {
		t.Errorf("the cached chunk is read as %q", buffer)
	}
}
