package namespace

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// A file that was edited in place consists of extents, each of which maps a part of a chunk into the file. Older
// clients know only files that consist of whole chunks.

// versionsOf returns the version that clients see, and the fields of a file that was edited in place. Clients that
// know no extents name chunks by their positions in a version, so the version that they see must change with the
// layout of the chunks, even if the content stays the same.
func versionsOf(e *fsm.Entry) (uint64, protocol.Edited) {
	edited := protocol.Edited{Holes: e.Holes, Links: e.Links}
	if e.Layout != 0 {
		edited.ContentVersion = e.Version
	}
	return cmp.Or(e.Layout, e.Version), edited
}

// part says which extents of a file are asked for.
type part struct {
	offset int64 // in bytes
	limit  int   // how many extents at most
}

// partOf reads the parameters offset and limit, and caps them at what a file can have and a response can hold.
func partOf(c *api.Request) (part, error) {
	offset, badOffset := c.Index(protocol.QueryOffset)
	limit, badLimit := c.Index(protocol.QueryLimit)
	if (offset != 0 || limit != 0) && !knowsExtents(c) {
		return part{}, dfs.Errorf(dfs.Invalid, "a part of a file is described by extents; send the header %s with offset and limit", protocol.HeaderExtents)
	}
	offset = min(offset, dfs.MaxChunksPerFile*dfs.MaxChunkSize)
	if limit == 0 || limit > dfs.MaxExtents {
		limit = dfs.MaxExtents
	}
	return part{offset: int64(offset), limit: int(limit)}, cmp.Or(badOffset, badLimit)
}

func knowsExtents(c *api.Request) bool { return c.Header.Get(protocol.HeaderExtents) != "" }

// withoutExtents returns the file that read gives, for a client that knows no extents. In their place it has the whole
// chunks of a copy, which the leader makes if there is none yet.
func (n *Namespace) withoutExtents(c *api.Request, read func() (fsm.File, error)) (fsm.File, error) {
	l := n.Leading()
	if l == nil {
		return fsm.File{}, api.NotLeader()
	}
	return l.PlainCopies.File(c.Context(), read)
}

// extentOf returns which part of a file's i-th chunk is meant, nil if the file has no extents.
func extentOf(file *fsm.File, i int) *protocol.Extent {
	if file.Extents == nil {
		return nil
	}
	e := file.Extents[i]
	return &protocol.Extent{Offset: e.Offset, Length: int64(e.Length), Skip: int64(e.Skip)}
}
