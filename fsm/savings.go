package fsm

import (
	"strings"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Savings is how many bytes of files need not be stored, counting one replica.
type Savings struct {
	Compression int64
	Dedup       int64 // copies and snapshots of deduplicated files count, too
}

// Savings looks at all chunks: ask a frozen state.
func (s *State) Savings() (saved Savings) {
	s.store.Chunks.Scan(func(_ dfs.ChunkID, c *chunk.Chunk) bool {
		if content := c.Content(); content.Length > 0 && c.Refs > 0 {
			if saved.Compression += int64(content.Length - c.Size); !content.Digest.IsZero() {
				saved.Dedup += int64(c.Refs-1) * int64(content.Length)
			}
		}
		return true
	})
	return saved
}

// SavingsAt returns those among the files at and below a path. It looks at all files.
func (s *State) SavingsAt(path dfs.Path) (saved Savings) {
	seen, below := make(map[dfs.ChunkID]bool), strings.TrimSuffix(path.String(), "/")+"/"
	s.Walk(func(file *File) bool {
		if file.Path != path.String() && !strings.HasPrefix(file.Path, below) {
			return true
		}
		for _, c := range file.Contents {
			switch {
			case c.Content == nil:
			case !seen[c.ID]:
				seen[c.ID], saved.Compression = true, saved.Compression+c.Length()-c.Size
			case !c.Content.Digest.IsZero():
				saved.Dedup += c.Length()
			}
		}
		return true
	})
	return saved
}
