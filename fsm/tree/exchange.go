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
	a = t.arriving(a)
	b = t.arriving(b)
	for _, n := range []*Inode{a, b} {
		t.retainPages(n)
		defer t.releasePages(n)
	}
	t.remove(a)
	t.remove(b)
	aliasAtB := t.insertAs(*a, b)
	aliasAtA := t.insertAs(*b, a)
	for _, alias := range []*Inode{aliasAtB, aliasAtA} {
		if alias != nil {
			t.displace(nil, t.Child(alias.Parent, alias.Name), t.moment.Clock)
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

// insertAs gives n the name that old had. A file also takes over the S3 key of that name.
// It returns the alias that had the key, or nil.
func (t *Tree) insertAs(n Inode, old *Inode) (alias *Inode) {
	n.Parent, n.Name = old.Parent, old.Name
	if n.isObject() {
		rest := old.restUnder(old.Name)
		n.setObject(object{rest: rest})
		if rest == "" {
			alias = t.fileOf(n.Parent, n.Name)
		}
	}
	t.insert(&n)
	t.widen(n.Parent, n.Depth().Under(n.Name))
	return alias
}
