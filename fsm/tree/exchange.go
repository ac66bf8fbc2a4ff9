package tree

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Exchange gives each of two inodes the place of the other. Neither may be inside the other.
// Errors: those of Move, and dfs.CrossDevice in a versioned bucket.
func (t *Tree) Exchange(a, b *Inode, pathA, pathB dfs.Path) error {
	if err := cmp.Or(t.checkExchange(a, b, pathA), t.checkExchange(b, a, pathB)); err != nil {
		return err
	}
	if err := cmp.Or(t.checkExtent(a, pathA, pathB), t.checkExtent(b, pathB, pathA)); err != nil {
		return err
	}
	a = t.beforeGettingName(a)
	b = t.beforeGettingName(b)
	for _, n := range []*Inode{a, b} { // keep their pages while both are out of the tree
		t.retainPages(n)
		defer t.releasePages(n)
	}
	t.remove(a)
	t.remove(b)
	aliasAtB := t.insertAs(*a, b)
	aliasAtA := t.insertAs(*b, a)
	// A key has only one file, so an alias whose key one of the two has taken over must give it up.
	for _, alias := range []*Inode{aliasAtB, aliasAtA} {
		if alias != nil {
			current := t.Child(alias.Parent, alias.Name) // displacing the first alias may have replaced this record
			t.displace(nil, current, t.moment.Clock)     // nil: neither place is in a versioned bucket
		}
	}
	return nil
}

// checkExchange tells whether n, which is at path, can take the place of other.
func (t *Tree) checkExchange(n, other *Inode, path dfs.Path) error {
	if versioned, _ := t.bucketOver(n.Parent); versioned != nil {
		return dfs.Errorf(dfs.CrossDevice, "%s is in a versioned bucket, where names cannot be exchanged; rename them one by one", path)
	}
	return cmp.Or(t.CheckDeparture(n, path), t.CheckSpace(other.Location(), n, n))
}

// insertAs inserts n under the name that old had. A file also takes over the S3 key of that name. If another file
// stores the same key under an alias, insertAs returns that file, else nil.
func (t *Tree) insertAs(n Inode, old *Inode) (alias *Inode) {
	n.Parent, n.Name = old.Parent, old.Name
	if n.isObject() {
		slashRest := old.slashRestUnder(old.Name)
		n.setObject(object{slashRest: slashRest})
		if slashRest == "" { // the name is no alias, so it is the key
			alias = t.fileOf(n.Parent, n.Name)
		}
	}
	t.insert(&n)
	t.widen(n.Parent, n.Depth().Under(n.Name))
	return alias
}
