package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Scheduled snapshots protect a directory against the keys that may write to it. So they belong to whoever may set
// the schedule. Nobody else may delete them, take a snapshot under a scheduled name (it would displace a real one),
// delete their directory, or move it to where other keys could do these things.

// maxSnapshotSearch is how many names a command looks at for the snapshots below a directory.
const maxSnapshotSearch = 1024

// maySchedule tells whether the caller may set the schedule of a directory: it must own the parent.
func (v View) maySchedule(dir dfs.Path) bool {
	return !dir.IsRoot() && v.May(dfs.RightOwn, dir.Parent())
}

// authorizeSnapshotName reserves the names of scheduled snapshots for those who may set the schedule. The right to
// write must have been checked before.
func (v View) authorizeSnapshotName(dir dfs.Path, name string) error {
	if v.state.level < dfs.ScheduledLevel || !dfs.IsScheduledSnapshot(name) || v.maySchedule(dir) {
		return nil
	}
	return dfs.Errorf(dfs.Forbidden, "key %s may not create or delete the snapshot %s of %s: such names belong to the schedule, and need own on a directory above it, or admin", v.Key(), name, dir)
}

// authorizeScheduled refuses to remove the directory top, which is or was at path, if it holds scheduled snapshots
// that the caller does not control.
func (v View) authorizeScheduled(top *tree.Inode, path dfs.Path) error {
	if v.state.level < dfs.ScheduledLevel || !top.Directory {
		return nil
	}
	if inside, _ := v.state.tree.Usage(top); inside.Snapshots == 0 || v.maySchedule(path) {
		return nil
	}
	// An owner of top controls the schedules below it, but not that of top itself.
	protected := v.state.hasScheduledSnapshots(top)
	if !protected && !v.May(dfs.RightOwn, path) {
		protected = v.state.hasScheduledSnapshotsBelow(top)
	}
	if protected {
		return dfs.Errorf(dfs.Forbidden, "key %s may not move, replace or delete %s, which holds scheduled snapshots; that needs own on a directory above it, or admin", v.Key(), path)
	}
	return nil
}

// keepsScheduledSafe tells whether the same keys control scheduled snapshots after a move of their
// directory. A move into a multipart upload is never safe, because the leader deletes an upload when it expires.
func (v View) keepsScheduledSafe(from, to dfs.Path) bool {
	if v.state.level < dfs.ConvergenceLevel || slices.Contains(to.Names(), dfs.MultipartDir) {
		return false
	}
	return v.state.keys.SameOwners(from, to)
}

func (s *tables) hasScheduledSnapshots(dir *tree.Inode) bool {
	return slices.ContainsFunc(s.tree.Snapshots(dir.ID), func(one *tree.Snapshot) bool { return dfs.IsScheduledSnapshot(one.Name) })
}

// hasScheduledSnapshotsBelow tells whether a directory below top has scheduled snapshots. If the tree is too large to
// search, it looks for a schedule below top instead, and so may miss the snapshots of a schedule that has ended.
func (s *tables) hasScheduledSnapshotsBelow(top *tree.Inode) bool {
	if found, complete := s.tree.SearchBelow(top, maxSnapshotSearch, s.hasScheduledSnapshots); complete {
		return found
	}
	for _, schedule := range s.backups.Schedules() {
		for dir, ok := s.tree.DirectoryByID(schedule.Dir); ok; dir, ok = s.tree.DirectoryByID(dir.Parent) {
			if dir.Parent == top.ID {
				return true
			}
		}
	}
	return false
}
