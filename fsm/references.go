package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Who holds a chunk: every file of the tree, wherever it is (the namespace, the trash, the past
// of a snapshot, a copy under way, a pin, the queue of Purge), and every upload that has sealed
// it. Each of them counts once in Refs. Reclaim goes by Refs, repair by Walk, and Miscounted
// compares the two.

// references is what the tree may do to the chunk table.
type references struct{ s *State }

func (r references) Retain(ids []dfs.ChunkID)  { r.s.chunks.Retain(ids) }
func (r references) Release(ids []dfs.ChunkID) { r.s.release(ids) }

// release takes one reference from each chunk of a file that is gone.
func (s *State) release(ids []dfs.ChunkID) {
	for _, id := range ids {
		known, ok := s.chunks.Get(id)
		if !ok || known.Refs == 0 {
			continue
		}
		known.Refs--
		s.chunks.Set(id, known)
		s.settle(id, &known)
	}
}

// settle decides what becomes of a chunk. It has to be called whenever one loses
// a reference, its upload or a replica: what nothing uses is garbage from then
// on, and forgotten when no node holds it any more.
func (s *State) settle(id dfs.ChunkID, c *chunk.Chunk) {
	switch _, garbage := s.garbage.Get(id); {
	case !s.unused(c):
	case c.ReplicaCount() == 0:
		s.garbage.Delete(id)
		s.chunks.Delete(id)
	case !garbage:
		s.garbage.Set(id, s.applied)
	}
}

// Miscounted counts the holders of all chunks from scratch, and returns of how many chunks the
// state says another number. That is 0 unless there is a bug. Ask a frozen copy.
func (s *State) Miscounted() (wrong int64) {
	held := make([]dfs.ChunkID, 0, s.chunks.Len())
	for h := range s.tree.Holdings {
		held = append(held, h.Chunks()...)
	}
	for _, u := range s.uploads.Scan {
		held = append(held, u.sealed...)
	}
	slices.Sort(held)
	for id, c := range s.chunks.Scan {
		holders := uint32(0)
		for ; len(held) > 0 && held[0] <= id; held = held[1:] {
			if held[0] == id {
				holders++
			} else {
				wrong++ // it is held, and was forgotten
			}
		}
		if holders != c.Refs {
			wrong++
		}
	}
	return wrong + int64(len(held))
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
		file.Entry, file.Contents, file.Hidden = entryView(h.Inode, h.Path), file.Contents[:0], h.Path[0] != '/'
		for _, id := range h.Chunks() {
			view := Chunk{ID: id} // no replica: a reader finds none either
			if c, ok := s.chunks.Get(id); ok {
				view = chunkView(id, &c, slab.Replicas(&c))
			}
			file.Contents = append(file.Contents, view)
		}
		return fn(&file)
	})
}
