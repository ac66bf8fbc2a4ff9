package tree

import (
	"cmp"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Find returns an inode and its present path. If inode is 0, it returns whatever is at the path named. Otherwise it
// returns the inode with that ID, and looks at named first. An inode that has moved from there is found only if
// it has hard links, is a directory, or is pinned. The path is zero for a file that is deleted and still pinned.
func (t *Tree) Find(named dfs.Path, inode uint64) (Ref, dfs.Path, error) {
	found, err := t.Resolve(named)
	stillThere := err == nil && found.ID == inode
	if inode == 0 || stillThere {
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

// Changeable is like Find, for an inode that is to be changed. It refuses one that is deleted or in a snapshot.
func (t *Tree) Changeable(named dfs.Path, inode uint64) (*Inode, dfs.Path, error) {
	_, path, err := t.Find(named, inode)
	if err != nil || path.IsZero() {
		return nil, path, cmp.Or(err, ReplacedMeanwhile(named))
	}
	n, err := t.Lookup(path) // unlike Find, this does not lead into snapshots
	return n, path, err
}

// ReplacedMeanwhile is the rejection for an inode that is not to be found any more.
func ReplacedMeanwhile(path dfs.Path) error {
	return dfs.Errorf(dfs.Conflict, "%s was replaced, moved or deleted meanwhile; look at it, then try again", path)
}

// SearchBelow tells whether match accepts a directory below top. It looks at no more than limit
// names; known is false when those did not decide it.
func (t *Tree) SearchBelow(top *Inode, limit int, match func(*Inode) bool) (found, known bool) {
	searching := func() bool { return !found && limit >= 0 }
	for queue := []*Inode{top}; len(queue) > 0 && searching(); queue = queue[1:] {
		dir := queue[0]
		if inside, _ := t.Usage(dir); inside.Directories == 0 {
			continue
		}
		t.Children(dir.ID, "", func(n *Inode) bool {
			limit--
			if n.Directory {
				found = match(n)
				queue = append(queue, n)
			}
			return searching()
		})
	}
	return found, found || limit >= 0
}
