package tree

import "strconv"

// Every change that a reader can see is an insert, a remove, or both. Those two keep the past,
// the totals and the pins right.

// Link gives a new inode its number and puts it into the tree. The caller has retained its
// chunks.
func (t *Tree) Link(n *Inode) *Inode {
	n.ID = t.NewID()
	t.insert(n)
	return n
}

// Update puts a changed copy of an inode in its stead, perhaps at another place. What is below
// it comes along, because children name their parent by number. Chunks that the file has
// lost are for the caller to release afterwards.
func (t *Tree) Update(old, changed *Inode) {
	if old.ID == Root {
		t.dirs.Set(Root, changed)
		return
	}
	t.remove(old)
	t.insert(changed)
}

func (t *Tree) insert(n *Inode) {
	n.born = t.epoch
	t.Put(n)
	t.rareBytes += n.rareBytes()
	t.chargeFor(n, t.weigh(n))
	if p, ok := t.pins.Get(n.ID); ok {
		t.pins.Set(n.ID, pin{n, p.count})
	}
}

func (t *Tree) remove(n *Inode) {
	t.retire(n)
	t.chargeFor(n, t.weigh(n).Negated())
	t.inodes.Delete(n)
	t.nameBytes -= int64(len(n.Name))
	t.rareBytes -= n.rareBytes()
}

// Put puts n in the place of the inode with its parent and name, and keeps no account. It is
// for what no reader sees, like the extent.
func (t *Tree) Put(n *Inode) {
	if _, there := t.inodes.Set(n); !there {
		t.nameBytes += int64(len(n.Name))
	}
	if n.Directory {
		t.dirs.Set(n.ID, n)
	}
}

func (t *Tree) move(n *Inode, parent uint64, name string) {
	moved := *n
	moved.Parent, moved.Name = parent, name
	t.Update(n, &moved)
}

// hide moves n below a hidden root.
func (t *Tree) hide(n *Inode, root uint64) { t.move(n, root, hiddenName(n.ID)) }

func hiddenName(id uint64) string { return strconv.FormatUint(id, 16) }

// unlink ends a file or an empty directory.
func (t *Tree) unlink(n *Inode) {
	t.remove(n) // first: the past may want the chunks
	t.refs.Release(n.Chunks())
	if !n.Directory {
		return
	}
	for _, s := range t.Snapshots(n.ID) {
		t.dropSnapshot(s)
	}
	t.dirs.Delete(n.ID)
	t.below.Delete(n.ID)
	t.quotas.Delete(n.ID)
}

// pin is a file that stays, and is found by its ID, while sessions have it open. An index of
// all files by ID would take a fifth more memory.
type pin struct {
	file  *Inode
	count int
}

// Pin keeps a file until Unpin was called as often.
func (t *Tree) Pin(file *Inode) {
	p, _ := t.pins.Get(file.ID)
	t.pins.Set(file.ID, pin{file, p.count + 1})
}

// Unpin undoes a Pin.
func (t *Tree) Unpin(id uint64) {
	p, _ := t.pins.Delete(id)
	if p.count > 1 {
		t.pins.Set(id, pin{p.file, p.count - 1})
	} else if p.file.Parent == Unlinked {
		t.hide(p.file, Discarded)
	}
}

// Pinned returns the pinned file with an ID, or nil.
func (t *Tree) Pinned(id uint64) *Inode {
	p, _ := t.pins.Get(id)
	return p.file
}
