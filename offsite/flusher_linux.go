package offsite

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

func flushFileSystem(file *os.File) error { return unix.Syncfs(int(file.Fd())) }

// sharesFlushWith accepts the files on the file system of dir, if syncfs(2) is as good as fsync there. On FUSE it is not.
func sharesFlushWith(dir *os.File) func(*os.File) bool {
	var top unix.Stat_t
	var system unix.Statfs_t
	known := unix.Fstat(int(dir.Fd()), &top) == nil && unix.Fstatfs(int(dir.Fd()), &system) == nil &&
		slices.Contains([]uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}, uint32(system.Type))
	return func(file *os.File) bool {
		var own unix.Stat_t
		return known && unix.Fstat(int(file.Fd()), &own) == nil && own.Dev == top.Dev
	}
}

// writeError tells whether the kernel has failed to write a part of a file. Syncfs(2) may not.
func writeError(file *os.File) error {
	return os.NewSyscallError("write", unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE))
}
