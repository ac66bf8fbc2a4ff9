package raftdir

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// takeBlocks gives a file its blocks up to length, without making it longer.
func takeBlocks(path string, length int64) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, 0, length), f.Close())
}

// zfsMagic is the type that statfs(2) gives for ZFS, which is not part of the kernel.
const zfsMagic = 0x2fc12fc1

// copiesOnWrite tells whether the file system of dir needs new blocks for every write.
func copiesOnWrite(dir string) bool {
	var stat unix.Statfs_t
	if unix.Statfs(dir, &stat) != nil {
		return false
	}
	kind := uint32(stat.Type)
	return kind == unix.BTRFS_SUPER_MAGIC || kind == unix.BCACHEFS_SUPER_MAGIC || kind == zfsMagic
}

// freeBytes returns what this user may still write to the disk of dir.
func freeBytes(dir string) (int64, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, err
	}
	return int64(stat.Bavail) * stat.Bsize, nil
}
