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

var hashSeed = maphash.MakeSeed()

// fingerprints identify a file in three ways: by its path, by its inode, which a rename keeps, and by its content,
// which a copy shares. The file has not vanished if any one of the three is found again.
type fingerprints struct {
	path, inode uint64
	content     uint64 // 0 for a file without data
}

func fingerprintsOf(e *archive.Entry) fingerprints {
	content := contentFingerprint(e.Size, e.Content, func(r archive.Range) dfs.ChunkID { return r.Chunk })
	return fingerprints{path: maphash.String(hashSeed, e.Path), inode: e.Inode, content: content}
}

// contentFingerprint hashes the size and all chunk IDs of a file. One chunk would not do, because with deduplication
// different files share chunks. The hash does not depend on how many parts a chunk is cut into.
func contentFingerprint[Part any](size int64, parts []Part, chunkOf func(Part) dfs.ChunkID) (sum uint64) {
	var last dfs.ChunkID
	for _, part := range parts {
		if id := chunkOf(part); id != last {
			sum = maphash.Comparable(hashSeed, [3]uint64{sum, uint64(id), uint64(size)})
			last = id
		}
	}
	return sum
}

// census holds the fingerprints of the files of a tree. Lists take a quarter of the memory of maps.
type census struct {
	paths, inodes, contents []uint64
}

func (c *census) add(file fingerprints) {
	c.paths = append(c.paths, file.path)
	c.inodes = append(c.inodes, file.inode)
	if file.content != 0 {
		c.contents = append(c.contents, file.content)
	}
}

// vanished counts the files of an earlier tree that this one lacks.
func (c *census) vanished(earlier []fingerprints) (count int64) {
	slices.Sort(c.paths)
	slices.Sort(c.inodes)
	slices.Sort(c.contents)
	for _, file := range earlier {
		_, hasPath := slices.BinarySearch(c.paths, file.path)
		_, hasInode := slices.BinarySearch(c.inodes, file.inode)
		_, hasContent := slices.BinarySearch(c.contents, file.content)
		if !hasPath && !hasInode && !hasContent {
			count++
		}
	}
	return count
}

func tooMany(vanished, files int64, percent float64) bool {
	return float64(vanished)*100 > percent*float64(files)
}

// isCounted tells whether the deletion check looks at an entry. It ignores directories, and what vanishes by itself:
// noncurrent versions, and the parts of multipart uploads, which points of release 0.6.0 have.
func isCounted(e *archive.Entry) bool {
	if e.Type == archive.Directory || e.Noncurrent() {
		return false
	}
	grandparent := path.Dir(path.Dir(e.Path)) // a part lies at MultipartDir/UPLOAD/PART
	return path.Base(grandparent) != dfs.MultipartDir
}
