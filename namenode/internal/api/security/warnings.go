package security

import (
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// grantWarnings says which of the grants that a key was just given cannot apply. They are not
// refused: the namespace may still change, and scripts that give them keep working.
func (s *Security) grantWarnings(id dfs.KeyID, given []dfs.Grant) (warnings []string) {
	s.State.Read(func(state *fsm.State) {
		key := state.Key(id)
		if key == nil {
			return
		}
		for _, g := range given {
			if why := whyUseless(state, key.Root, g); why != "" {
				warnings = append(warnings, fmt.Sprintf("the grant %s %s", g, why))
			}
		}
	})
	return warnings
}

// whyUseless explains why a grant cannot apply to a key with the given root. It returns "" if the grant can apply.
func whyUseless(state *fsm.State, root dfs.Path, g dfs.Grant) string {
	if !g.Right.OnPaths() {
		return ""
	}
	entry, err := state.Stat(g.Path)
	overlapsRoot := g.Path.Within(root) || root.Within(g.Path)
	switch {
	case !overlapsRoot && g.Right != dfs.RightOwn: // "own" is useful even then: it lets the key make other keys
		return fmt.Sprintf("can never apply: it is outside %s, the root of the key; grants name whole paths, like %s:%[1]s%[3]s", root, g.Right, g.Path)
	case g.Right != dfs.RightRead && slices.Contains(g.Path.Names(), dfs.SnapshotDir):
		return "can never allow a change: snapshots are read-only; grant read"
	case entry.Symlink || dfs.CodeOf(err) == dfs.IsSymlink:
		return "does not apply to what a symbolic link leads to; grant the target of the link"
	case dfs.CodeOf(err) == dfs.NotDirectory:
		return "cannot apply: a file is in the way of its path"
	case strings.Contains(g.Path.String(), "*"):
		return "applies only to a name with a literal *: grants have no wildcards; grant the directory"
	}
	return ""
}
