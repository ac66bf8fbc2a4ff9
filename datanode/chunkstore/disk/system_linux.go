package disk

import (
	"errors"
	"os"
	"strconv"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/testhook"
)

// badStructure is the error of a file system whose own metadata is damaged.
const badStructure = unix.EUCLEAN

// allocate reserves disk space with fallocate(2), and extends the file to size bytes. On a file system without
// fallocate it does nothing, and a full disk is noticed while writing.
func allocate(f *os.File, size int64) error { return fallocate(f, 0, size) }

// allocateAhead is allocate that leaves the length of the file as it is.
func allocateAhead(f *os.File, size int64) error { return fallocate(f, unix.FALLOC_FL_KEEP_SIZE, size) }

func fallocate(f *os.File, mode uint32, size int64) error {
	for {
		err := unix.Fallocate(int(f.Fd()), mode, 0, size)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.ENOSYS):
			return nil
		}
		return err
	}
}

func fdatasync(f *os.File) error {
	for {
		err := unix.Fdatasync(int(f.Fd()))
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return &os.PathError{Op: "fdatasync", Path: f.Name(), Err: err}
		}
		return nil
	}
}

// readCached fills p from the page cache, and tells whether all of p was cached. It never waits for the disk.
func readCached(f *os.File, p []byte, offset int64) bool {
	n, err := unix.Preadv2(int(f.Fd()), [][]byte{p}, offset, unix.RWF_NOWAIT)
	return err == nil && n == len(p)
}

func renameNoReplace(from, to string) error {
	err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		return linkAndUnlink(from, to) // a file system that cannot do it in one step
	}
	if err != nil {
		return &os.LinkError{Op: "rename", Old: from, New: to, Err: err}
	}
	return nil
}

// maxExtents bounds how many parts of a file are looked at for its last data.
const maxExtents = 4096

// DataEnd returns the offset at which the last data of a file ends, so that a reader can skip a trailing hole,
// which may be huge. It returns size if it cannot find that offset. It moves the file's position.
func DataEnd(f *os.File, size int64) int64 {
	fd := int(f.Fd())
	end := int64(0) // of the data found so far
	for n := 0; n < maxExtents && end < size; n++ {
		data, err := unix.Seek(fd, end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // no more data follows
			return end
		}
		if err == nil {
			end, err = unix.Seek(fd, data, unix.SEEK_HOLE)
		}
		if err != nil {
			return size // a file system that cannot tell
		}
	}
	return size
}

// Uncache advises the kernel to drop the cached pages of a file that has been fsynced.
func Uncache(path string) error {
	f, err := OpenRegular(path, os.O_RDONLY)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}

// prefetch has the kernel begin to read a range into the page cache.
func prefetch(f *os.File, offset, length int64) {
	_ = unix.Fadvise(int(f.Fd()), offset, length, unix.FADV_WILLNEED) // only advice: the read that follows reports errors
}

const noAccessTime = unix.O_NOATIME

// mountDevice returns the device of the file system that a directory is on, if /proc tells.
func mountDevice(dir string) (uint64, bool) {
	if fileSystem := testhook.FileSystemOf(dir); fileSystem != nil {
		return fileSystem.Device, true
	}
	fd, err := unix.Open(dir, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, false
	}
	defer unix.Close(fd) // nothing was written
	fdinfo, err := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(fd))
	if err != nil {
		return 0, false
	}
	table, err := mountinfo.GetMounts(nil)
	if err != nil {
		return 0, false
	}
	return deviceOfMount(string(fdinfo), table)
}

// kernelID is the same for all processes and containers on one running kernel; "" if unknown.
func kernelID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return string(id)
}
