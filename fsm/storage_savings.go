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
	// Dedup is the bytes that files use of deduplicated chunks, less the size of those chunks. Copies count as users.
	// Snapshots, hard links, the trash and the versions of a file that is edited in place do not.
	Dedup int64
}

// Savings returns the savings of the whole cluster. It looks at all chunks, and at all files if any chunk is
// deduplicated, so call it on a frozen state.
func (s *State) Savings() (saved Savings) {
	shared := false
	s.store.Chunks.Scan(func(_ dfs.ChunkID, c *chunk.Chunk) bool {
		if content := c.Content(); content.Length > 0 && c.Refs > 0 {
			saved.Compression += int64(content.Length - c.Size)
			if c.Refs > 1 && !content.Digest.IsZero() { // only chunks that were stored with dedup have a digest
				shared = true
			}
		}
		return true
	})
	if shared {
		saved.Dedup = s.SavingsAt(dfs.Root).Dedup
	}
	return saved
}

// SavingsAt returns the savings of the files and versions at and below a path. It looks at all files.
func (s *State) SavingsAt(path dfs.Path) (saved Savings) {
	used := make(map[dfs.ChunkID]int64) // how many bytes the files use of each chunk that has several references
	// count adds the compression of a chunk once, and notes that a file uses so many bytes of it.
	count := func(id dfs.ChunkID, bytes int32) bool {
		c, _ := s.store.Chunks.Get(id)
		if _, seen := used[id]; !seen {
			saved.Compression += int64(c.Length() - c.Size)
		}
		if c.Refs > 1 && c.Content().Length > 0 { // any other chunk comes up only once, or saves nothing
			used[id] += int64(bytes)
		}
		return true
	}
	var names []string
	visited := make(tree.Visited[struct{}])
	for h := range s.tree.Holdings {
		names = s.tree.AppendNames(names[:0], h)
		switch {
		case !anyWithin(names, path): // it lies elsewhere
		case h.IsNoncurrent() && !s.uploadedWhole(h.Inode, names[0]): // it counts for compression, but not for dedup
			visited.Rest(h.Inode, struct{}{}, func(x dfs.Extent) bool { return count(x.Chunk, 0) })
		default:
			h.Extents(0, s.chunkSize, func(x dfs.Extent) bool { return count(x.Chunk, x.Length) })
		}
	}
	for id, bytes := range used {
		if content := s.ContentOf(id); !content.Digest.IsZero() {
			saved.Dedup += max(0, bytes-int64(content.Length))
		}
	}
	return saved
}

// uploadedWhole tells whether a noncurrent version and the current version of its key were both uploaded whole,
// and not made by an edit. An edit shares chunks with its predecessor even without dedup. Name is the key's path.
func (s *State) uploadedWhole(version *tree.Inode, name string) bool {
	baseName := name[strings.LastIndexByte(name, '/')+1:]
	current := s.tree.Child(s.tree.HomeOf(version), baseName)
	// Version IDs and content versions come from one counter. An upload takes its version ID first, and an edit takes
	// its content version first.
	edited := version.VersionID() != dfs.NullVersion && version.Version() < uint64(version.VersionID())
	currentUnedited := current != nil && current.Version() == current.ID // an edit makes the two differ
	return !edited && currentUnedited
}
