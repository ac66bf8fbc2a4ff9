package fsm

import (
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

func changedMeanwhile(path dfs.Path) error {
	return dfs.Errorf(dfs.Conflict, "%s is not at the version that was asked for; look at it, then try again", path)
}

// checkVersion enforces dfs.Condition.Version on n, which may be nil. The condition may name the version of the
// content, or that of its present layout.
func checkVersion(c *dfs.Condition, n *tree.Inode, path dfs.Path) error {
	if c.Version != 0 && c.Version != n.Version() && c.Version != n.Layout() {
		return changedMeanwhile(path)
	}
	return nil
}

// checkAnchor enforces dfs.Conditions.Anchor: the directory that many steps above the path must exist. Missing is
// how many parents the path lacks. An anchor of 0 demands nothing.
func checkAnchor(path dfs.Path, anchor uint8, missing int) error {
	if anchor == 0 || missing < int(anchor) {
		return nil
	}
	for range anchor {
		path = path.Parent()
	}
	return dfs.Errorf(dfs.NotFound, "there is no directory %s", path)
}
