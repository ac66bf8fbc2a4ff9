package fsm

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Grants name paths, so write:/home/alice does not cover /home/.snapshot/monday/alice. With the
// setting snapshot-self-service, a key may read that path too, and list the names that lead to it.
//
// The path alone would not be safe: on Monday, /home/alice may have been the directory of somebody
// else. So the snapshot must hold the very directory that the grant names now, by its inode. The key
// then sees what a snapshot of that directory itself would show. Denies apply as in any snapshot.

// noSelfService is what an upgrade stores: the operator may rely on grants to hide those snapshots.
var noSelfService = dfs.ConfigValue{Key: "snapshot-self-service", Value: "false"}

// readsOwnDirectory tells whether a request reads in the caller's part of a snapshot.
func (v View) readsOwnDirectory(q *access.Request) bool {
	if q.Right != dfs.RightRead {
		return false
	}
	original := originalOf(q.Path)
	if original == q.Path {
		return false
	}
	top, below := splitAtSnapshots(q.Path)
	for _, own := range v.ownDirectoriesBelow(top) {
		if original.Within(own) && v.snapshotHolds(top, below[0], own) { // it lies below top, so below has a name
			return !v.Rights.Denies(q) && !v.OutsideSession(q)
		}
	}
	return false
}

// waysInSnapshots returns the names in dir that lead to the caller's parts of snapshots.
func (v View) waysInSnapshots(dir dfs.Path) (names []string) {
	original := originalOf(dir)
	if original == dir {
		return nil
	}
	top, below := splitAtSnapshots(dir)
	for _, own := range v.ownDirectoriesBelow(top) {
		if len(below) == 0 {
			names = append(names, v.snapshotsHolding(top, own)...)
		} else if own != original && own.Within(original) && v.snapshotHolds(top, below[0], own) {
			names = append(names, own.Names()[len(original.Names())])
		}
	}
	return names
}

// splitAtSnapshots returns what comes before and after dfs.SnapshotDir in a path that has it.
func splitAtSnapshots(whole dfs.Path) (top dfs.Path, below []string) {
	names := whole.Names()
	at := slices.Index(names, dfs.SnapshotDir)
	top = whole
	for range len(names) - at {
		top = top.Parent()
	}
	return top, names[at+1:]
}

// ownDirectoriesBelow returns the paths below top at which a grant lets the caller write.
func (v View) ownDirectoriesBelow(top dfs.Path) (paths []dfs.Path) {
	if v.Own() == nil || v.state.level < dfs.Level011 || slices.Contains(v.state.config.values, noSelfService) {
		return nil
	}
	for _, g := range v.Own().Grants {
		if g.Right.OnPaths() && g.Path != top && g.Path.Within(top) && v.Rights.May(dfs.RightWrite, g.Path) {
			paths = append(paths, g.Path)
		}
	}
	return paths
}

// snapshotHolds tells whether a snapshot of top has the directory that is at dir now, at the same place.
func (v View) snapshotHolds(top dfs.Path, snapshot string, dir dfs.Path) bool {
	now, missing := v.state.tree.Directory(dir)
	inside := strings.Join(dir.Names()[len(top.Names()):], "/")
	place, tooLong := dfs.ParsePath(strings.TrimSuffix(top.String(), "/") + "/" + dfs.SnapshotDir + "/" + snapshot + "/" + inside)
	if missing != nil || tooLong != nil {
		return false
	}
	then := v.at(place)
	return then != nil && then.ID == now.ID
}

// snapshotsHolding returns the names of the snapshots of top for which snapshotHolds.
func (v View) snapshotsHolding(top, dir dfs.Path) []string {
	above := v.at(top)
	if above == nil {
		return nil
	}
	var names []string
	for _, s := range v.state.tree.Snapshots(above.ID) {
		if v.snapshotHolds(top, s.Name, dir) {
			names = append(names, s.Name)
		}
	}
	return names
}
