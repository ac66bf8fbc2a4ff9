package offsite

import (
	"hash/maphash"
	"slices"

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

// census is the marks of the files of a tree. Lists take a quarter of the memory of maps.
type census struct {
	paths, inodes []uint64
	chunks        []dfs.ChunkID
}

func (c *census) add(m marks) {
	c.paths, c.inodes = append(c.paths, m.path), append(c.inodes, m.inode)
	if m.chunk != 0 {
		c.chunks = append(c.chunks, m.chunk)
	}
}

// vanished counts the files of an earlier tree that this one lacks.
func (c *census) vanished(earlier []marks) (count int64) {
	slices.Sort(c.paths)
	slices.Sort(c.inodes)
	slices.Sort(c.chunks)
	for _, m := range earlier {
		_, path := slices.BinarySearch(c.paths, m.path)
		_, inode := slices.BinarySearch(c.inodes, m.inode)
		if _, chunk := slices.BinarySearch(c.chunks, m.chunk); !path && !inode && !chunk {
			count++
		}
	}
	return count
}

func tooMany(vanished, files int64, percent float64) bool {
	return float64(vanished)*100 > percent*float64(files)
}
