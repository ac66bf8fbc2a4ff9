package disk

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// Somebody may have replaced a file in a data directory by a named pipe, a device, or a symbolic link. Opening a
// pipe blocks for ever, and opening a device may have side effects. So this package opens only regular files,
// follows no link to a file, and opens without blocking.

// OpenRegular opens a regular file. It fails with a Damage if the path is anything else, and otherwise like
// os.OpenFile.
func OpenRegular(path string, flag int) (*os.File, error) {
	info, err := os.Lstat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, notAFile(info)
	}
	f, err := os.OpenFile(path, flag|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	info, err = f.Stat()
	if err == nil && !info.Mode().IsRegular() { // the file was replaced after the Lstat
		err = notAFile(info)
	}
	if err != nil {
		_ = f.Close() // nothing was done with it
		return nil, err
	}
	return f, nil
}

// notAFile says what is in the place of a file.
func notAFile(info fs.FileInfo) error {
	what := "something that is not a file"
	switch mode := info.Mode(); {
	case mode.IsDir():
		what = "a directory"
	case mode&fs.ModeSymlink != 0:
		what = "a symbolic link"
	case mode&fs.ModeNamedPipe != 0:
		what = "a named pipe"
	case mode&fs.ModeSocket != 0:
		what = "a socket"
	case mode&fs.ModeDevice != 0:
		what = "a device"
	}
	return Damage("there is " + what + " in its place")
}

// openDir opens a directory. If the path is something else, it fails without blocking.
func openDir(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NONBLOCK, 0)
}

// ReadDir lists a directory in the order of the names.
func ReadDir(path string) ([]fs.DirEntry, error) {
	dir, err := openDir(path)
	if err != nil {
		return nil, err
	}
	entries, err := dir.ReadDir(-1)
	if err = errors.Join(err, dir.Close()); err != nil {
		return nil, err
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, nil
}

// Allocated returns how many bytes of disk space a file takes, but at most its length. The length alone would
// mislead: a sparse file may be longer than the disk.
func Allocated(info fs.FileInfo) int64 {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return info.Size()
	}
	return min(info.Size(), int64(stat.Blocks)*512)
}
