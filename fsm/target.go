package fsm

import (
	"cmp"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Target names a file or a directory: by Path alone, or, with Inode, that very one. A file that
// has left the path is found by its inode while it is pinned; a directory always.
type Target struct {
	Path  dfs.Path
	Inode uint64
}

func (t *Target) code(x *codec.Coder) {
	x.Path(&t.Path)
	x.Uint(&t.Inode)
}

// find returns a target and where it is now; the zero Path when it is deleted and pinned.
func (s *State) find(t Target) (tree.Ref, dfs.Path, error) {
	found, err := s.tree.Resolve(t.Path)
	if t.Inode == 0 || err == nil && found.ID == t.Inode {
		return found, t.Path, err
	}
	dir, _ := s.tree.DirectoryByID(t.Inode)
	if n := cmp.Or(dir, s.tree.Pinned(t.Inode)); n != nil {
		above, reachable := s.tree.PathOf(n.Parent)
		if path, err := dfs.ParsePath(above + "/" + n.Name); reachable && err == nil {
			return tree.Present(n), path, nil
		}
		if !n.Directory {
			return tree.Present(n), dfs.Path{}, nil
		}
	}
	return tree.Ref{}, dfs.Path{}, replacedMeanwhile(t.Path)
}

// changeable is find for what is in the namespace, and in no snapshot.
func (s *State) changeable(t Target) (*tree.Inode, dfs.Path, error) {
	_, path, err := s.find(t)
	if err != nil || path.IsZero() {
		return nil, path, cmp.Or(err, replacedMeanwhile(t.Path))
	}
	n, err := s.tree.Lookup(path)
	return n, path, err
}

func replacedMeanwhile(path dfs.Path) error {
	return dfs.Errorf(dfs.Conflict, "%s was replaced, moved or deleted meanwhile; look at it, then try again", path)
}

func changedMeanwhile(path dfs.Path) error {
	return dfs.Errorf(dfs.Conflict, "%s is not at the version that was asked for; look at it, then try again", path)
}

func checkVersion(c *dfs.Condition, n *tree.Inode, path dfs.Path) error {
	if c.Version != 0 && c.Version != n.Version() {
		return changedMeanwhile(path)
	}
	return nil
}

// checkCondition judges a change of n, which is at path or nil; deep when all below it changes, too.
func (s *State) checkCondition(c *dfs.Condition, n *tree.Inode, path dfs.Path, deep bool) error {
	return cmp.Or(checkVersion(c, n, path), s.checkLocks(c, path, deep))
}

func (s *State) checkLocks(c *dfs.Condition, path dfs.Path, deep bool) error {
	return s.leases.Check(c, s.acting.Key(), path, deep)
}

// checkAnchor judges dfs.Terms.Anchor for a path that lacks so many parents.
func checkAnchor(path dfs.Path, anchor uint8, missing int) error {
	if anchor == 0 || missing < int(anchor) {
		return nil
	}
	for range anchor {
		path = path.Parent()
	}
	return dfs.Errorf(dfs.NotFound, "there is no directory %s", path)
}
