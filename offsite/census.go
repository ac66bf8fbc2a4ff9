package offsite

import (
	"hash/maphash"
	"path"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// The deletion check stops a run or a prune if too many files have vanished since an earlier point
// (--max-delete). This file counts the vanished files.

var pathSeed = maphash.MakeSeed()

// marks are three fingerprints of a file. The file has not vanished if any one of them is found again: its path,
// its inode, which a rename keeps, or its content, which a copy shares.
type marks struct {
	path, inode uint64
	content     uint64 // 0 for a file without data
}

func marksOf(e *archive.Entry) marks {
	content := contentMark(e.Size, e.Content, func(r archive.Range) dfs.ChunkID { return r.Chunk })
	return marks{path: maphash.String(pathSeed, e.Path), inode: e.Inode, content: content}
}

// contentMark hashes the size and all chunk IDs of a file. One chunk would not do, because with deduplication
// different files share chunks. The hash does not depend on how many parts a chunk is cut into.
func contentMark[Part any](size int64, parts []Part, chunkOf func(Part) dfs.ChunkID) (mark uint64) {
	var last dfs.ChunkID
	for _, part := range parts {
		if id := chunkOf(part); id != last {
			mark, last = maphash.Comparable(pathSeed, [3]uint64{mark, uint64(id), uint64(size)}), id
		}
	}
	return mark
}

// census is the marks of the files of a tree. Lists take a quarter of the memory of maps.
type census struct {
	paths, inodes, contents []uint64
}

func (c *census) add(m marks) {
	c.paths, c.inodes = append(c.paths, m.path), append(c.inodes, m.inode)
	if m.content != 0 {
		c.contents = append(c.contents, m.content)
	}
}

// vanished counts the files of an earlier tree that this one lacks.
func (c *census) vanished(earlier []marks) (count int64) {
	slices.Sort(c.paths)
	slices.Sort(c.inodes)
	slices.Sort(c.contents)
	for _, m := range earlier {
		_, path := slices.BinarySearch(c.paths, m.path)
		_, inode := slices.BinarySearch(c.inodes, m.inode)
		if _, content := slices.BinarySearch(c.contents, m.content); !path && !inode && !content {
			count++
		}
	}
	return count
}

func tooMany(vanished, files int64, percent float64) bool {
	return float64(vanished)*100 > percent*float64(files)
}

// counted tells whether the deletion check looks at an entry. Versions expire, and the parts of
// multipart uploads, which points of 0.6.0 have, vanish by themselves.
func counted(e *archive.Entry) bool {
	return e.Type != archive.Directory && !e.Noncurrent() && path.Base(path.Dir(path.Dir(e.Path))) != dfs.MultipartDir
}
