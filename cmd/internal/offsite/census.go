package offsite

import (
	"hash/maphash"

	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var pathSeed = maphash.MakeSeed()

// marks tell whether a file is still there. One is enough: its path, its inode, which a rename
// keeps, or its first chunk, which a copy shares.
type marks struct {
	path, inode uint64
	chunk       dfs.ChunkID // 0 for a file without data
}

func marksOf(e *archive.Entry) marks {
	m := marks{path: maphash.String(pathSeed, e.Path), inode: e.Inode}
	if len(e.Content) > 0 {
		m.chunk = e.Content[0].Chunk
	}
	return m
}

// census is the marks of the files of a tree.
type census struct {
	paths, inodes map[uint64]struct{}
	chunks        map[dfs.ChunkID]struct{}
}

func newCensus() *census {
	return &census{make(map[uint64]struct{}), make(map[uint64]struct{}), make(map[dfs.ChunkID]struct{})}
}

func (c *census) add(m marks) {
	c.paths[m.path], c.inodes[m.inode] = struct{}{}, struct{}{}
	if m.chunk != 0 {
		c.chunks[m.chunk] = struct{}{}
	}
}

// vanished counts the files of an earlier tree that this one lacks.
func (c *census) vanished(earlier []marks) (count int64) {
	for _, m := range earlier {
		_, path := c.paths[m.path]
		_, inode := c.inodes[m.inode]
		if _, chunk := c.chunks[m.chunk]; !path && !inode && !chunk {
			count++
		}
	}
	return count
}

func tooMany(vanished, files int64, percent float64) bool {
	return float64(vanished)*100 > percent*float64(files)
}
