package tree

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Find returns an inode and its present path. For inode 0, that is whatever is at the path named. Otherwise it
// is the inode with that ID, which may have moved: it is found elsewhere if it is a directory, has hard links,
// or is pinned. The path is zero for a file that is deleted and still pinned.
func (t *Tree) Find(named dfs.Path, inode uint64) (Ref, dfs.Path, error) {
	found, err := t.Resolve(named)
	if inode == 0 || err == nil && found.ID == inode {
		return found, named, err
	}
	for _, n := range t.links.of(inode) {
		if path := t.PathTo(n); !path.IsZero() {
			return Present(n), path, nil
		}
	}
	dir, _ := t.DirectoryByID(inode)
	if n := cmp.Or(dir, t.Pinned(inode)); n != nil {
		if path := t.PathTo(n); !path.IsZero() {
			return Present(n), path, nil
		}
		if !n.Directory {
			return Present(t.links.first(n)), dfs.Path{}, nil
		}
	}
	return Ref{}, dfs.Path{}, ReplacedMeanwhile(named)
}

// Changeable is Find for what is in the namespace, and in no snapshot.
func (t *Tree) Changeable(named dfs.Path, inode uint64) (*Inode, dfs.Path, error) {
	_, path, err := t.Find(named, inode)
	if err != nil || path.IsZero() {
		return nil, path, cmp.Or(err, ReplacedMeanwhile(named))
	}
	n, err := t.Lookup(path)
	return n, path, err
}

// ReplacedMeanwhile is the rejection for an inode that is not to be found any more.
func ReplacedMeanwhile(path dfs.Path) error {
	return dfs.Errorf(dfs.Conflict, "%s was replaced, moved or deleted meanwhile; look at it, then try again", path)
}

// SearchBelow tells whether match accepts a directory below top. It looks at no more than limit
// names; known is false when those did not decide it.
func (t *Tree) SearchBelow(top *Inode, limit int, match func(*Inode) bool) (found, known bool) {
	for dirs := []*Inode{top}; len(dirs) > 0 && !found && limit >= 0; dirs = dirs[1:] {
		if inside, _ := t.Usage(dirs[0]); inside.Directories == 0 {
			continue
		}
		t.Children(dirs[0].ID, "", func(n *Inode) bool {
			if limit--; n.Directory {
				found, dirs = match(n), append(dirs, n)
			}
			return !found && limit >= 0
		})
	}
	return found, found || limit >= 0
}
