package serverdir

import "golang.org/x/sys/unix"

// isLostAtRestart tells whether a file is in memory while the directory is not, like the copy that
// a pod makes of a Kubernetes Secret.
func (d *Dir) isLostAtRestart(file string) bool { return inMemory(file) && !inMemory(d.Path) }

// FreeForMeta returns how many bytes a meta-dir could take, or 0 if that is unknown.
func (d *Dir) FreeForMeta() int64 {
	var system unix.Statfs_t
	if unix.Statfs(d.File(Meta), &system) != nil && unix.Statfs(d.Path, &system) != nil { // a spare has no meta-dir
		return 0
	}
	return max(1, int64(system.Bavail)*int64(system.Bsize))
}

func inMemory(path string) bool {
	var system unix.Statfs_t
	err := unix.Statfs(path, &system)
	return err == nil && (uint32(system.Type) == unix.TMPFS_MAGIC || uint32(system.Type) == unix.RAMFS_MAGIC)
}
