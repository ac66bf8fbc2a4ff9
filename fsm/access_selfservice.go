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

// noSelfService turns the feature off. An upgrade stores this setting, because the operator of an existing cluster may
// rely on grants to hide such snapshots.
var noSelfService = dfs.ConfigValue{Key: "snapshot-self-service", Value: "false"}

// readsOwnDirectory tells whether a request reads in the caller's part of a snapshot.
func (v View) readsOwnDirectory(q *access.Request) bool {
	if q.Right != dfs.RightRead {
		return false
	}
	original := originalOf(q.Path)
	if original == q.Path { // it is in no snapshot
		return false
	}
	top, inside := splitAtSnapshots(q.Path)
	for _, own := range v.ownDirectoriesBelow(top) {
		// A path within own leads into a snapshot, so inside is not empty, and begins with the snapshot's name.
		if original.Within(own) && v.snapshotHolds(top, inside[0], own) {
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
	top, inside := splitAtSnapshots(dir)
	for _, own := range v.ownDirectoriesBelow(top) {
		if len(inside) == 0 { // dir is the list of snapshots
			names = append(names, v.snapshotsHolding(top, own)...)
			continue
		}
		leadsToOwn := own != original && own.Within(original)
		if leadsToOwn && v.snapshotHolds(top, inside[0], own) {
			nextName := own.Names()[len(original.Names())]
			names = append(names, nextName)
		}
	}
	return names
}

// splitAtSnapshots splits a path at dfs.SnapshotDir, which it must have: /home/.snapshot/monday/alice gives /home,
// and the names monday and alice.
func splitAtSnapshots(whole dfs.Path) (top dfs.Path, inside []string) {
	names := whole.Names()
	at := slices.Index(names, dfs.SnapshotDir)
	top = whole
	for range len(names) - at {
		top = top.Parent()
	}
	return top, names[at+1:]
}

// ownDirectoriesBelow returns the paths below top at which a grant lets the caller write. It returns none if
// self-service is off.
func (v View) ownDirectoriesBelow(top dfs.Path) (paths []dfs.Path) {
	enabled := v.state.level >= dfs.Level011 && !slices.Contains(v.state.config.values, noSelfService)
	if !enabled || v.Own() == nil {
		return nil
	}
	for _, g := range v.Own().Grants {
		belowTop := g.Right.OnPaths() && g.Path != top && g.Path.Within(top)
		if belowTop && v.Rights.May(dfs.RightWrite, g.Path) {
			paths = append(paths, g.Path)
		}
	}
	return paths
}

// snapshotHolds tells whether a snapshot of top has the directory that is at dir now, at the same place.
func (v View) snapshotHolds(top dfs.Path, snapshot string, dir dfs.Path) bool {
	live, missing := v.state.tree.Directory(dir)
	snapshotRoot := strings.TrimSuffix(top.String(), "/") + "/" + dfs.SnapshotDir + "/" + snapshot
	relative := strings.Join(dir.Names()[len(top.Names()):], "/")
	pathInSnapshot, tooLong := dfs.ParsePath(snapshotRoot + "/" + relative)
	if missing != nil || tooLong != nil {
		return false
	}
	held := v.at(pathInSnapshot)
	return held != nil && held.ID == live.ID
}

// snapshotsHolding returns the names of the snapshots of top that hold dir, in the sense of snapshotHolds.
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
