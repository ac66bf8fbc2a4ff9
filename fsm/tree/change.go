package tree

import (
	"cmp"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Place is where something may appear. It is good until the tree changes.
type Place struct {
	deepest uint64 // directory of those above it that exists
	name    string
	Missing []string // directories below that, which do not
	Old     *Inode   // that stands there now, or nil
	byKey   bool     // Claim has made it
	rest    string   // then the object.rest of the file

	parents []dfs.Attributes // of those that are Missing, or nil
}

// Place returns the place at which n stands.
func (n *Inode) Place() Place { return Place{deepest: n.Parent, name: n.Name, Old: n} }

// PlaceIn returns the place of a name in a directory that exists.
func (t *Tree) PlaceIn(dir uint64, name string) Place {
	return Place{deepest: dir, name: name, Old: t.Child(dir, name)}
}

func (t *Tree) placeAt(path dfs.Path) (Place, error) {
	deepest, missing, err := t.missing(path.Parent())
	if err != nil {
		return Place{}, err
	}
	at := Place{deepest: deepest.ID, name: path.Name(), Missing: missing}
	if len(missing) == 0 {
		at.Old = t.Child(deepest.ID, path.Name())
	}
	if at.Old == nil {
		err = t.checkNew(path.Name())
	}
	return at, err
}

// PlaceOf finds the place for a file at path, other than the root.
func (t *Tree) PlaceOf(path dfs.Path, overwrite bool) (Place, error) {
	at, err := t.placeAt(path)
	switch {
	case at.Old == nil:
	case at.Old.Directory:
		return Place{}, dfs.Errorf(dfs.IsDirectory, "%s is a directory; a file cannot take its place", path)
	case !overwrite:
		return Place{}, dfs.Errorf(dfs.Exists, "%s exists; ask for overwrite to replace it", path)
	}
	return at, err
}

// PlaceFor finds the place to which n may be moved or copied.
func (t *Tree) PlaceFor(n *Inode, to dfs.Path, how *dfs.Placing) (Place, error) {
	at, err := t.PlaceKeepingOld(n, to, how)
	if err == nil && at.Old != nil {
		err = t.CheckDiscard(at.Old, to)
	}
	return at, err
}

// PlaceKeepingOld is PlaceFor when what stands there goes into the trash, and so may hold snapshots.
func (t *Tree) PlaceKeepingOld(n *Inode, to dfs.Path, how *dfs.Placing) (Place, error) {
	if to.IsRoot() {
		return Place{}, dfs.Errorf(dfs.Invalid, "the root cannot be replaced")
	}
	at, err := t.placeAt(to)
	switch old := at.Old; {
	case old == nil:
		return at, cmp.Or(err, t.checkArrival(n, at, to))
	case how.ReplaceAll:
	case !how.Replace:
		return Place{}, dfs.Errorf(dfs.Exists, "%s exists; delete it first, or choose another name", to)
	case old.Directory && !n.Directory:
		return Place{}, dfs.Errorf(dfs.IsDirectory, "%s is a directory; a file cannot take its place", to)
	case n.Directory && !old.Directory:
		return Place{}, dfs.Errorf(dfs.NotDirectory, "%s is not a directory; a directory cannot take its place", to)
	case t.firstChild(old.ID) != nil:
		return Place{}, dfs.Errorf(dfs.NotEmpty, "%s is not empty; delete it first, or choose another name", to)
	}
	return at, cmp.Or(t.CheckDeparture(at.Old, to), t.checkArrival(n, at, to))
}

// PlaceBelow finds the place of what would lie in a new directory at path, so MakeParents makes
// that. With parents, those above may be missing, and a directory that exists is no error.
func (t *Tree) PlaceBelow(path dfs.Path, parents bool) (Place, error) {
	deepest, names, err := t.missing(path)
	switch {
	case err != nil:
		if n, lookupErr := t.Lookup(path); lookupErr == nil && !n.Directory && !(n.Symlink && parents) {
			return Place{}, dfs.Errorf(dfs.Exists, "%s exists and is a file", path)
		}
		return Place{}, err
	case len(names) == 0 && !parents:
		return Place{}, dfs.Errorf(dfs.Exists, "%s exists", path)
	case len(names) > 1 && !parents:
		return Place{}, dfs.Errorf(dfs.NotFound, "there is no %s to make %q in; ask for parents to make it too", path.Parent(), path.Name())
	}
	return Place{deepest: deepest.ID, Missing: names}, nil
}

// MakeParents makes the directories that are missing above a place, at the time now in
// Unix milliseconds, and returns the ID of the one that the place is in. It keeps account
// of all at once: one by one would take the square of the depth.
func (t *Tree) MakeParents(at Place, now int64, implicit bool) uint64 {
	parent := at.deepest
	if len(at.Missing) == 0 {
		return parent
	}
	below, inside := t.extentOf(at.Missing), dfs.Usage{Directories: int64(len(at.Missing))}
	t.namesChanged(parent)
	t.widen(parent, below)
	t.accounts.charge(&t.index, parent, inside)
	attributes := t.takeParents(at)
	for i, name := range at.Missing {
		// The name is cloned so that its path need not stay in memory.
		dir := &Inode{ID: t.newInodeID(), Parent: parent, Name: strings.Clone(name), Directory: true, Implicit: implicit, MTime: now, born: t.history.epoch}
		if t.moment.Owners != nil {
			attributes[i] = t.moment.Owners.OwnParent(parent, name, attributes[i])
		}
		dir.SetAttributes(attributes[i])
		if t.measured {
			below = Extent{below.Names - 1, below.Bytes - 1 - uint16(len(name))}
			dir.Below = below
		}
		t.index.add(dir)
		if inside.Directories--; inside.Directories > 0 {
			t.accounts.open(dir.ID, inside)
		}
		parent = dir.ID
	}
	return parent
}

// Add links a new inode at a place that is free. The caller has retained its chunks.
func (t *Tree) Add(n *Inode) {
	t.Link(n)
	t.widen(n.Parent, Extent{}.Under(n.Name))
}

// Move puts n, which is or was at the path from, at the place that PlaceFor has found for the
// path to, and discards what stood there. Errors: dfs.OverQuota, and dfs.Invalid for what would
// lie too deep.
func (t *Tree) Move(n *Inode, from, to dfs.Path, at Place, now int64) error {
	return t.MoveWith(n, from, to, at, Supersession{Now: now})
}

// MoveWith is Move that can put what stood there into the trash.
func (t *Tree) MoveWith(n *Inode, from, to dfs.Path, at Place, how Supersession) error {
	if n.Linked() {
		if err := t.checkLink(n, at); err != nil {
			return err
		}
	}
	room := at
	if !how.TrashAs.IsZero() && !t.accounts.freesTrash {
		room.Old = nil // it frees nothing: the trash counts toward every quota above the place
	}
	if err := cmp.Or(t.CheckDeparture(n, from), t.CheckRoom(room, n, n)); err != nil {
		return err
	}
	if err := t.checkExtent(n, from, to); err != nil {
		return err
	}
	n = t.Child(n.Parent, n.Name) // it may just have been measured
	at.name = to.Name()
	t.Supersede(at, n, how)
	return nil
}
