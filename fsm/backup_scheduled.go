package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Scheduled snapshots guard a directory against the keys that may write to it. So they belong to
// whoever may set the schedule: nobody else deletes them, takes one under such a name, which would
// displace a real one, deletes their directory, or moves it to where other keys could do so.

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
	if v.state.hasScheduledSnapshots(top) || !v.May(dfs.RightOwn, path) && v.state.hasScheduledSnapshotsBelow(top) {
		return dfs.Errorf(dfs.Forbidden, "key %s may not move, replace or delete %s, which holds scheduled snapshots; that needs own on a directory above it, or admin", v.Key(), path)
	}
	return nil
}

// keepsScheduledSafe tells whether the same keys control scheduled snapshots after a move of their
// directory. The leader itself deletes what is in an expired multipart upload.
func (v View) keepsScheduledSafe(from, to dfs.Path) bool {
	return v.state.level >= dfs.ConvergenceLevel && !slices.Contains(to.Names(), dfs.MultipartDir) && v.state.keys.SameOwners(from, to)
}

func (s *tables) hasScheduledSnapshots(dir *tree.Inode) bool {
	return slices.ContainsFunc(s.tree.Snapshots(dir.ID), func(one *tree.Snapshot) bool { return dfs.IsScheduledSnapshot(one.Name) })
}

// hasScheduledSnapshotsBelow goes by the schedules where the tree is too large to search. It may
// then miss the snapshots of a schedule that has ended.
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
