package fsm

import (
	"strings"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Savings is how many bytes of files need not be stored, counting one replica.
type Savings struct {
	Compression int64
	// Dedup is the bytes that files read from deduplicated chunks beyond what those hold. Copies count.
	// Snapshots, hard links, the trash and the versions of a file that is edited in place do not.
	Dedup int64
}

// Savings looks at all chunks, and with dedup at all files: ask a frozen state.
func (s *State) Savings() (saved Savings) {
	shared := false
	s.store.Chunks.Scan(func(_ dfs.ChunkID, c *chunk.Chunk) bool {
		if content := c.Content(); content.Length > 0 && c.Refs > 0 {
			saved.Compression += int64(content.Length - c.Size)
			shared = shared || c.Refs > 1 && !content.Digest.IsZero()
		}
		return true
	})
	if shared {
		saved.Dedup = s.SavingsAt(dfs.Root).Dedup
	}
	return saved
}

// SavingsAt returns those among the files and versions at and below a path. It looks at all files.
func (s *State) SavingsAt(path dfs.Path) (saved Savings) {
	read := make(map[dfs.ChunkID]int64) // of each shared chunk
	note := func(id dfs.ChunkID, bytes int32) bool {
		c, _ := s.store.Chunks.Get(id)
		if _, seen := read[id]; !seen {
			saved.Compression += int64(c.Length() - c.Size)
		}
		if c.Refs > 1 && c.Content().Length > 0 {
			read[id] += int64(bytes)
		}
		return true
	}
	var names []string
	visited := make(tree.Visited[struct{}])
	for h := range s.tree.Holdings {
		names = s.tree.AppendNames(names[:0], h)
		switch {
		case !anyWithin(names, path):
		case h.IsNoncurrent() && !s.uploadedWhole(h.Inode, names[0]):
			visited.Rest(h.Inode, struct{}{}, func(x dfs.Extent) bool { return note(x.Chunk, 0) })
		default:
			h.Extents(0, s.chunkSize, func(x dfs.Extent) bool { return note(x.Chunk, x.Length) })
		}
	}
	for id, bytes := range read {
		if content := s.ContentOf(id); !content.Digest.IsZero() {
			saved.Dedup += max(0, bytes-int64(content.Length))
		}
	}
	return saved
}

// uploadedWhole tells whether neither a noncurrent version nor the current one was made by an edit.
// An edit shares chunks with its predecessor, with dedup or without.
func (s *State) uploadedWhole(version *tree.Inode, name string) bool {
	current := s.tree.Child(s.tree.HomeOf(version), name[strings.LastIndexByte(name, '/')+1:])
	// A new file is numbered after its version ID, and an edit before.
	edited := version.VersionID() != dfs.NullVersion && version.Version() < uint64(version.VersionID())
	return !edited && current != nil && current.Version() == current.ID
}
