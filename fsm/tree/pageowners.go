package tree

import "github.com/dfs-go/dfs-go/internal/dfs"

// Normally each record holds a reference to each of its chunks, so keeping a version of a long file costs O(n).
// To avoid that, a long extent map whose edits leave versions behind is stored as a tree of owning pages. The
// leaves of that tree hold the references to the chunks, and a record holds only a reference to the root page.
// A version then costs O(1), and an edit O(log n).
//
// A leaf holds its chunks while it is in the pageTable. Whoever takes a record out of the tree and
// needs its chunks afterwards must call retainPages first.

// leafRefs is how many references an owning leaf holds to the chunk of each extent. It is two because repair and
// erasure coding assume that a chunk with a single reference belongs to a single file, and many files may share a leaf.
const leafRefs = 2

// UseOwningPages has edits in versioned buckets make owning pages from now on.
func (t *Tree) UseOwningPages() { t.pages.owning = true }

func (n *Inode) hasOwningPages() bool {
	root := n.rootPage()
	return root != nil && root.owning
}

// heldChunks returns the chunks to which the record itself has references.
func (n *Inode) heldChunks() []dfs.ChunkID {
	if n.hasOwningPages() {
		return nil
	}
	return n.Chunks()
}

// heldChunks returns the references that a page has while it is in the table.
func (p *page) heldChunks() []dfs.ChunkID {
	if !p.owning {
		return nil
	}
	ids := make([]dfs.ChunkID, 0, leafRefs*len(p.extents))
	for _, e := range p.extents {
		for range leafRefs {
			ids = append(ids, e.Chunk)
		}
	}
	return ids
}

// retainPages adds a reference to the root page of n, if any. Owning pages that enter the table retain their chunks.
func (t *Tree) retainPages(n *Inode) {
	t.pages.changeRefs(n.rootPage(), 1, func(added *page) { t.refs.Retain(added.heldChunks()) })
}

// releasePages undoes retainPages.
func (t *Tree) releasePages(n *Inode) {
	t.pages.changeRefs(n.rootPage(), -1, func(dropped *page) { t.refs.Release(dropped.heldChunks()) })
}

// unshared visits the extents in those pages that no other inode shares. n is a present file with owning pages.
func (t *Tree) unshared(n *Inode, visit func(dfs.Extent)) {
	root := n.rootPage()
	root.walk(func(p *page) bool {
		row, _ := t.pages.byKey.Get(p.key)
		if p == root { // each name of the file has a reference to the root
			return row.refs == len(t.Records(n))
		}
		return row.refs == 1
	}, func(e dfs.Extent) bool {
		visit(e)
		return true
	})
}

// SurplusRefs returns, by chunk, the extra references that leafRefs causes in the pages that only the present file
// n has. A chunk is shared with other files if its references, less this surplus, exceed n's extents in the chunk.
func (t *Tree) SurplusRefs(n *Inode) map[dfs.ChunkID]int {
	if !n.hasOwningPages() {
		return nil
	}
	surplus := make(map[dfs.ChunkID]int)
	t.unshared(n, func(e dfs.Extent) { surplus[e.Chunk] += leafRefs - 1 })
	return surplus
}
