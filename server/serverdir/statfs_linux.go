package serverdir

import "golang.org/x/sys/unix"

// isLostAtRestart tells whether a file is in memory while the directory is not, like the copy that
// a pod makes of a Kubernetes Secret.
func (d *Dir) isLostAtRestart(file string) bool { return inMemory(file) && !inMemory(d.Path) }

// FreeForMeta returns the free bytes on the disk of the meta-dir, or 0 if that is unknown. A full disk yields 1.
func (d *Dir) FreeForMeta() int64 {
	var system unix.Statfs_t
	err := unix.Statfs(d.File(Meta), &system)
	if err != nil { // a server without a vote has no meta-dir yet, and would make it in d.Path
		err = unix.Statfs(d.Path, &system)
	}
	if err != nil {
		return 0
	}
	return max(1, int64(system.Bavail)*int64(system.Bsize))
}

func inMemory(path string) bool {
	var system unix.Statfs_t
	err := unix.Statfs(path, &system)
	return err == nil && (uint32(system.Type) == unix.TMPFS_MAGIC || uint32(system.Type) == unix.RAMFS_MAGIC)
}
