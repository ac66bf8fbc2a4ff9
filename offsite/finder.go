package offsite

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// This file serves the repair of lost chunks (mend.go).

// finder matches archived entries with lost chunks, and gives each chunk the parts that may hold its bytes.
// Usually a blob has the ID of the chunk. But compaction and a restore give a file new chunks; then the bytes are
// looked for at the same offsets of the archived file. Versions, sizes and times only say where to look; the
// checksum of the chunk decides.
type finder struct {
	byID      map[dfs.ChunkID]*lostChunk
	byVersion map[uint64][]use
	byPath    map[string][]use
	byInode   map[uint64][]use
}

// use is one use of a lost chunk: an extent of a file of the cluster that lies in the chunk.
type use struct {
	*protocol.LostUse
	chunk *lostChunk
}

// plainPath returns the path that the file has or had.
func (u use) plainPath() string { return withoutLabel(u.Path) }

// withoutLabel drops the label that the leader puts before a former path, such as "(trash) ".
func withoutLabel(name string) string { return name[max(0, strings.IndexByte(name, '/')):] }

// current tells whether the file is in the live tree. The path of a noncurrent version, or of a file in a snapshot or
// in the trash, begins with a label instead of a slash.
func (u use) current() bool { return strings.HasPrefix(u.Path, "/") }

// archived tells whether the archive is certain to have the bytes of the extent.
func (u use) archived() bool {
	_, _, whole := u.chunk.cover(u.Extent.Skip, u.Extent.Skip+u.Extent.Length, certainOnly)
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
	f := &finder{
		byID:      make(map[dfs.ChunkID]*lostChunk),
		byVersion: make(map[uint64][]use),
		byPath:    make(map[string][]use),
		byInode:   make(map[uint64][]use),
	}
	for _, c := range chunks {
		f.byID[c.ID] = c
		for _, u := range c.uses() {
			f.byVersion[u.Version] = append(f.byVersion[u.Version], u)
			f.byPath[u.plainPath()] = append(f.byPath[u.plainPath()], u)
			f.byInode[u.Inode] = append(f.byInode[u.Inode], u)
		}
	}
	return f
}

// look offers an archived entry to the lost chunks. path is where a restore would put the entry, or "" if it
// would not restore it. Chunk IDs, inodes and versions are compared only if the entry was archived from this
// cluster. The caller passes the entries of the newest point first.
func (f *finder) look(e *archive.Entry, path string, sameCluster bool) {
	if sameCluster {
		f.lookByIDs(e)
	}
	for _, u := range f.byPath[path] {
		if u.Size == e.Size && u.MTime.Equal(e.MTime) {
			u.chunk.addExtent(e, u.Extent)
		}
		// The damaged file may be a restored copy of the entry that was edited since. Such a copy is in another
		// cluster, or else has a new inode and a newer version.
		recreated := u.Inode != e.Inode && e.Version < u.Version
		if !sameCluster || recreated {
			u.guess(e)
		}
	}
}

// lookByIDs matches an entry that was archived from this cluster by its chunk IDs, its version and its inode.
func (f *finder) lookByIDs(e *archive.Entry) {
	for b := range e.Blobs {
		if c := f.byID[b.Chunk.Stored()]; c != nil {
			c.addBlob(b)
		}
	}
	for _, u := range f.byVersion[e.Version] {
		u.chunk.addExtent(e, u.Extent)
	}
	for _, u := range f.byInode[e.Inode] {
		// GrownFrom is the version since which the file has only been appended to, or 0. If the entry is no older
		// than that version, the entry and the damaged file have the same bytes wherever both have any.
		onlyAppended := u.GrownFrom != 0 && u.GrownFrom <= e.Version
		if onlyAppended {
			u.chunk.addExtent(e, u.Extent)
		} else if e.Version < u.Version {
			u.guess(e)
		}
	}
}

// guess offers the chunk the bytes of e, an earlier state of the file. Each chunk gets only one guess. Otherwise a
// chunk that is newer than the archive would cost a read from every point.
func (u use) guess(e *archive.Entry) {
	if !u.chunk.guessed {
		u.chunk.guessed = true
		u.chunk.addAround(e, u.Extent)
	}
}
