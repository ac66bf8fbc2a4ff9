package fsm

import (
	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/storage"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Who holds a chunk: every file of the tree, wherever it is (the namespace, the trash, the past
// of a snapshot, a copy under way, a pin, the queue of Purge), and every upload that has sealed
// it. Each of them counts once in Refs. Reclaim goes by Refs, repair by Walk, and Miscounted
// compares the two.

// references is what the tree may do to the chunk table.
type references struct {
	store *storage.Ledger
	at    *position
}

func (r references) Retain(ids []dfs.ChunkID)  { r.store.Chunks.Retain(ids) }
func (r references) Release(ids []dfs.ChunkID) { r.store.Release(r.at.now(), ids) }

// Miscounted counts the holders of all chunks from scratch, and returns of how many chunks the
// state says another number. That is 0 unless there is a bug. Ask a frozen copy.
func (s *State) Miscounted() (wrong int64) {
	held := make([]dfs.ChunkID, 0, s.store.Chunks.Len())
	for h := range s.tree.Holdings {
		held = append(held, h.Chunks()...)
	}
	return s.store.Miscounted(held)
}

// Walk calls fn with every file that somebody can read or get back, until fn returns false.
// The file's Contents are reused for the next file. The time it takes grows with the
// namespace: walk a frozen copy, so that Apply does not wait.
func (s *State) Walk(fn func(*File) bool) {
	var file File
	var slab chunk.Slab
	s.tree.Holdings(func(h tree.Holding) bool {
		if !h.Wanted || h.Symlink {
			return true
		}
		file.Entry, file.Contents, file.Hidden = h.Entry(h.Path), file.Contents[:0], h.Path[0] != '/'
		if file.Extents = nil; h.Mapped() {
			h.Extents(0, s.chunkSize, func(x dfs.Extent) bool {
				file.Extents = append(file.Extents, x)
				return true
			})
		}
		file.Under = s.tree.HomeOf(h.Inode)
		for _, id := range h.Chunks() {
			view := Chunk{ID: id} // no replica: a reader finds none either
			if c, ok := s.store.Chunks.Get(id); ok {
				view = storage.ChunkOf(id, &c, slab.Replicas(&c))
			}
			file.Contents = append(file.Contents, view)
		}
		return fn(&file)
	})
}
