package tree

import (
	"fmt"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Trashed says where something in the trash came from. Its inode lies below the hidden root
// Trash, with the ID as its name.
type Trashed struct {
	ID      string // later ones sort later
	Path    dfs.Path
	Key     dfs.KeyID // that has deleted it; "" for the operator
	Deleted int64     // clock
	payers  []uint64  // the directories above it that had a quota then, and the root
}

func (item *Trashed) bytes() int64 {
	return recordBytes + int64(len(item.Path.String())+8*len(item.payers))
}

// MoveToTrash takes n, which is at path, out of the namespace and keeps it. Move brings it back.
func (t *Tree) MoveToTrash(n *Inode, path dfs.Path, key dfs.KeyID, now int64) {
	item := &Trashed{ID: fmt.Sprintf("%016x", t.NewID()), Path: path, Key: key, Deleted: now}
	t.climb(n.Parent, func(dir uint64) {
		if _, bounded := t.quotas.Get(dir); bounded || dir == Root {
			item.payers = append(item.payers, dir)
		}
	})
	t.trash.Set(item.ID, item)
	t.rareBytes += item.bytes()
	t.move(n, Trash, item.ID)
}

// InTrash returns what is in the trash under an ID; nil and nil for nothing.
func (t *Tree) InTrash(id string) (*Trashed, *Inode) {
	item, _ := t.trash.Get(id)
	return item, t.Child(Trash, id)
}

// DiscardTrashed deletes for good what is in the trash under an ID, if anything.
func (t *Tree) DiscardTrashed(id string) {
	if n := t.Child(Trash, id); n != nil {
		t.hide(n, Discarded)
		t.forgetTrashed(id)
	}
}

func (t *Tree) forgetTrashed(id string) {
	item, _ := t.trash.Delete(id)
	t.rareBytes -= item.bytes()
}

// TrashAfter calls fn with the trash behind an ID, the oldest first, until it returns false.
func (t *Tree) TrashAfter(id string, fn func(*Trashed, *Inode) bool) {
	t.Children(Trash, id, func(n *Inode) bool {
		item, _ := t.trash.Get(n.Name)
		return fn(item, n)
	})
}
