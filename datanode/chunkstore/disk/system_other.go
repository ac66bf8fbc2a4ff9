//go:build unix && !linux

package disk

import (
	"os"

	"golang.org/x/sys/unix"
)

// allocate does nothing where there is no fallocate(2): a full disk is noticed
// while writing.
func allocate(*os.File, int64) error { return nil }

func allocateAhead(*os.File, int64) error { return nil }

func fdatasync(f *os.File) error { return f.Sync() }

func readCached(*os.File, []byte, int64) bool { return false }

func renameNoReplace(from, to string) error { return linkAndUnlink(from, to) }

// badStructure is the error of a file system whose own metadata is damaged.
const badStructure = unix.EIO

// DataEnd returns size: holes at the end of a file are looked for only on Linux.
func DataEnd(_ *os.File, size int64) int64 { return size }

// Uncache does nothing where there is no posix_fadvise(2).
func Uncache(string) error { return nil }

func prefetch(*os.File, int64, int64) {}

const noAccessTime = 0

func mountDevice(string) (uint64, bool) { return 0, false }

func kernelID() string {
	id, err := unix.Sysctl("kern.bootsessionuuid") // of macOS
	if err != nil {
		return ""
	}
	return id
}
