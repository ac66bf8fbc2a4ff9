package tree

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Commands change the namespace in two steps. Supersede changes which record has a name, and
// Modify changes an inode and leaves its names alone. A rule that must hold for every command,
// such as what becomes of a replaced file, belongs into one of them.

// Supersession is what Supersede needs to know besides the two records.
type Supersession struct {
	Now      int64          // clock
	Implicit bool           // the parents that are made are implicit
	TrashAs  dfs.Path       // unless zero, the old record goes into the trash, as deleted from this path
	By       dfs.KeyID      // who has deleted it
	Lock     dfs.ObjectLock // of the version that next becomes
	exact    bool           // no version is made
}

// Supersede takes the name of a place from the record that has it, if any, decides the fate of
// that record, and gives the name to next, making missing parents. It cannot fail.
//
// A nil next leaves the name free. One with ID 0 is a new inode, whose chunks the caller has
// retained. Any other is moved from where it is.
func (t *Tree) Supersede(at Location, next *Inode, how Supersession) {
	if !how.exact {
		next = t.makeVersions(at, next, &how)
	}
	goesBack := next != nil && t.GoesBack(at.Old, next)
	if at.Old != nil {
		t.leaving(at.Old)
	}
	switch {
	case at.Old == nil:
	case how.TrashAs.IsZero():
		t.Discard(at.Old)
	default:
		t.MoveToTrash(at.Old, how.TrashAs, how.By, how.Now)
	}
	if next == nil {
		return
	}
	parent := t.MakeParents(at, how.Now, how.Implicit)
	name := strings.Clone(at.name) // so that its path need not stay in memory
	t.namesChanged(parent)
	if next = t.arriving(next); next.ID == 0 {
		next.Parent, next.Name = parent, name
		t.Add(next)
		if goesBack {
			t.showArrival(next)
		}
		return
	}
	t.move(next, parent, name)
	t.widen(parent, next.Depth().Under(name))
	if next.Parent == Trash {
		t.trash.forget(next.Name)
		t.countLinks(next.ID)
	}
}

// Modify gives the inode old the content and the attributes of changed, a copy that the tree
// takes over. The inode keeps its ID and its names. Chunks that a file has lost are for the
// caller to release afterwards, with DiscardContent.
func (t *Tree) Modify(old, changed *Inode) {
	changed.ID, changed.Parent, changed.Name = old.ID, old.Parent, old.Name
	t.stampChange(old, changed)
	if old.Linked() { // and so in no versioned bucket
		t.updateAll(t.links.of(old.ID), changed)
		return
	}
	if changed.Version() != old.Version() {
		t.versionContent(old, changed)
	}
	t.Update(old, changed)
}
