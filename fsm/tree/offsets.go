package tree

import (
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// offsetStride is how many chunks of a plain list have one entry in its offsetIndex.
const offsetStride = 64

// offsetIndex finds an offset in a long plain list. The first reader that needs it fills it. It is
// no part of the state: it follows from the sizes of the chunks, which never change.
type offsetIndex struct {
	once   sync.Once
	starts []int64 // starts[i] is the offset in the file of chunk i*offsetStride
}

// newOffsetIndex returns nil for a list that is short enough to scan.
func newOffsetIndex(chunks int) *offsetIndex {
	if chunks <= offsetStride {
		return nil
	}
	return new(offsetIndex)
}

// seek returns the chunk of a plain list from which to scan for an offset: its index, and where it starts in the
// file. That chunk starts at or before the offset. For a short list it is always the first chunk.
func (n *Inode) seek(offset int64, sizes ChunkSizes) (index int, start int64) {
	m := n.getRare().extents
	if offset <= 0 || m == nil || m.offsets == nil {
		return 0, 0
	}
	m.offsets.once.Do(func() {
		end := int64(0)
		for i, id := range n.Chunks() {
			if i%offsetStride == 0 {
				m.offsets.starts = append(m.offsets.starts, end)
			}
			end += int64(sizes(id))
		}
	})
	firstAfter, _ := slices.BinarySearch(m.offsets.starts, offset+1)
	entry := firstAfter - 1
	return entry * offsetStride, m.offsets.starts[entry]
}

// plainChunks yields the chunks of a plain list from an index on.
func (n *Inode) plainChunks(from int, yield func(dfs.ChunkID) bool) {
	if root := n.rootPage(); root != nil {
		toSkip := from // whole pages are skipped first, and then single entries
		enter := func(p *page) bool {
			if toSkip < p.count {
				return true
			}
			toSkip -= p.count
			return false
		}
		root.walk(enter, func(e dfs.Extent) bool {
			if toSkip > 0 {
				toSkip--
				return true
			}
			return yield(e.Chunk)
		})
		return
	}
	for _, id := range n.Chunks()[from:] {
		if !yield(id) {
			return
		}
	}
}
