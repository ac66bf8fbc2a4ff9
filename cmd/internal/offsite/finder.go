package offsite

import (
	"strings"

	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// finder tells lost chunks of the entries that have their bytes. Mostly a blob names the chunk. But
// compaction and a restore give a file other chunks, and then the archived file itself has the bytes.
type finder struct {
	byID      map[dfs.ChunkID]*lostChunk
	byVersion map[fileKey][]use
	byPath    map[fileKey][]use
	grown     map[uint64][]use // by inode
}

// fileKey has either a version or a path.
type fileKey struct {
	size, mtime int64
	version     uint64
	path        string
}

// use is an extent of a file in a lost chunk.
type use struct {
	*protocol.LostUse
	chunk *lostChunk
}

// place returns the path that the file has or had.
func (u use) place() string { return u.Path[max(0, strings.IndexByte(u.Path, '/')):] }

// current tells whether the file is no noncurrent version, and neither in a snapshot nor in the trash.
func (u use) current() bool { return strings.HasPrefix(u.Path, "/") }

// archived tells whether the archive is certain to have the bytes of the extent.
func (u use) archived() bool {
	_, whole := u.chunk.cover(u.Extent.Skip, u.Extent.Skip+u.Extent.Length, false)
	return whole
}

func (c *lostChunk) uses() []use {
	all := make([]use, len(c.Uses))
	for i := range all {
		all[i] = use{&c.Uses[i], c}
	}
	return all
}

func newFinder(chunks []*lostChunk) *finder {
	f := &finder{byID: make(map[dfs.ChunkID]*lostChunk), byVersion: make(map[fileKey][]use), byPath: make(map[fileKey][]use), grown: make(map[uint64][]use)}
	for _, c := range chunks {
		f.byID[c.ID] = c
		for _, u := range c.uses() {
			version := fileKey{size: u.Size, mtime: u.MTime.UnixNano(), version: u.Version}
			f.byVersion[version] = append(f.byVersion[version], u)
			path := fileKey{size: u.Size, mtime: u.MTime.UnixNano(), path: u.place()}
			f.byPath[path] = append(f.byPath[path], u)
			if u.GrownFrom != 0 {
				f.grown[u.Inode] = append(f.grown[u.Inode], u)
			}
		}
	}
	return f
}

// look takes an entry that a restore would put at a path, which is "" if it would not. IDs, inodes
// and versions count only if the entry was archived from this cluster.
func (f *finder) look(e *archive.Entry, path string, sameCluster bool) {
	for _, u := range f.byPath[fileKey{size: e.Size, mtime: e.MTime.UnixNano(), path: path}] {
		if edited := sameCluster && u.Inode == e.Inode && u.Version != e.Version; !edited {
			u.chunk.addExtent(e, u.Extent, true)
		}
	}
	if !sameCluster {
		return
	}
	for i := range e.Content {
		if c := f.byID[e.Content[i].Chunk.Stored()]; c != nil {
			c.addBlob(&e.Content[i].Blob)
		}
	}
	for _, u := range f.byVersion[fileKey{size: e.Size, mtime: e.MTime.UnixNano(), version: e.Version}] {
		u.chunk.addExtent(e, u.Extent, true)
	}
	for _, u := range f.grown[e.Inode] {
		if u.GrownFrom <= e.Version { // one of the two is the beginning of the other
			u.chunk.addExtent(e, u.Extent, false)
		}
	}
}
