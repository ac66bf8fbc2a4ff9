package tree

import (
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
)

// pinTable counts how often sessions have each file open, and finds those files by ID. An index
// of all files by ID would take a fifth more memory.
type pinTable struct{ byID ordered.Map[uint64, pin] }

type pin struct {
	file  *Inode
	count int
}

func newPinTable() pinTable { return pinTable{ordered.NewMap[uint64, pin]()} }

func (pt pinTable) copy() pinTable { return pinTable{pt.byID.Copy()} }

func (pt pinTable) file(id uint64) *Inode {
	p, _ := pt.byID.Get(id)
	return p.file
}

func (pt pinTable) add(file *Inode) {
	p, _ := pt.byID.Get(file.ID)
	pt.byID.Set(file.ID, pin{file, p.count + 1})
}

// release undoes one add. It returns the file if that was the last pin, else nil.
func (pt pinTable) release(id uint64) *Inode {
	p, _ := pt.byID.Delete(id)
	if p.count > 1 {
		pt.byID.Set(id, pin{p.file, p.count - 1})
		return nil
	}
	return p.file
}

// follow points the pins of a file, if it has any, at its new record.
func (pt pinTable) follow(n *Inode) {
	if p, ok := pt.byID.Get(n.ID); ok {
		pt.byID.Set(n.ID, pin{n, p.count})
	}
}

// Pin keeps a file readable, even if it is deleted, until each Pin has had its Unpin.
func (t *Tree) Pin(file *Inode) { t.pins.add(file) }

// Unpin undoes a Pin. After the last one, a file that was deleted meanwhile is left to Purge.
func (t *Tree) Unpin(id uint64) {
	if file := t.pins.release(id); file != nil && file.Parent == Unlinked {
		t.hide(file, Discarded)
	}
}

// Pinned returns the pinned file with an ID, or nil.
func (t *Tree) Pinned(id uint64) *Inode { return t.pins.file(id) }
