package offsite

import (
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

func flushFileSystem(file *os.File) error { return unix.Syncfs(int(file.Fd())) }

// sharesFlushWith returns a function that tells whether a flush of the file system of dir may replace the fsync of a
// file. The file must be on that file system, and syncfs(2) must be as good as fsync there. On FUSE it is not.
func sharesFlushWith(dir *os.File) func(*os.File) bool {
	var dirStat unix.Stat_t
	var fsStat unix.Statfs_t
	known := unix.Fstat(int(dir.Fd()), &dirStat) == nil && unix.Fstatfs(int(dir.Fd()), &fsStat) == nil
	safeTypes := []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC}
	safe := known && slices.Contains(safeTypes, uint32(fsStat.Type))
	return func(file *os.File) bool {
		var fileStat unix.Stat_t
		return safe && unix.Fstat(int(file.Fd()), &fileStat) == nil && fileStat.Dev == dirStat.Dev
	}
}

// writeError returns an error if the kernel has failed to write a part of a file, which syncfs(2) may not report.
func writeError(file *os.File) error {
	return os.NewSyscallError("write", unix.SyncFileRange(int(file.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE))
}
