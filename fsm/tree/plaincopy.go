package tree

import (
	"slices"
	"strconv"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A plain copy has the bytes of a mapped file as whole chunks, for clients that know no extents.
// It is a file below Staged with the Layout of the original. Like the copy of a tree, it is named after the token
// of its lease, and EndCopy with that token discards it.

// PlainCopies calls fn with each plain copy and the token of its lease, until fn returns false.
func (t *Tree) PlainCopies(fn func(token uint64, plain *Inode) bool) {
	t.Children(Staged, "", func(n *Inode) bool {
		token, err := strconv.ParseUint(n.Name, 16, 64)
		if n.Directory || err != nil { // a directory here is the copy of a tree
			return true
		}
		return fn(token, n)
	})
}

// PlainCopy returns the plain copy of a layout and its lease, or nil. It is complete when it has
// the size of the original.
func (t *Tree) PlainCopy(layout uint64) (*Inode, uint64) {
	for token, plain := range t.PlainCopies {
		if plain.Layout() == layout {
			return plain, token
		}
	}
	return nil, 0
}

// BeginPlainCopy makes an empty plain copy, and returns it with the token that its lease must have.
func (t *Tree) BeginPlainCopy(layout uint64, replication int, chunkSize int64) (*Inode, uint64) {
	token := t.NewID()
	plain := &Inode{Parent: Staged, Name: hiddenName(token), Replication: uint8(replication), ChunkSize: int32(chunkSize)}
	plain.SetLayout(layout)
	return t.Link(plain), token
}

// ExtendPlainCopy appends chunks that have size bytes in all. The caller has retained them.
func (t *Tree) ExtendPlainCopy(plain *Inode, ids []dfs.ChunkID, size int64) {
	longer := *plain
	longer.SetChunks(slices.Concat(plain.Chunks(), ids))
	longer.Size += size
	t.Update(plain, &longer)
}
