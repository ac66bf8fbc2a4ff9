package disk

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// Op names an operation on the disk.
type Op string

// The operations that a Hook is asked about.
const (
	OpCreate   Op = "create"    // a file
	OpAllocate Op = "allocate"  // space for a chunk
	OpWrite    Op = "write"     // to a file
	OpSyncFile Op = "sync file" // fsync
	OpSyncData Op = "sync data" // fdatasync of a segment
	OpTruncate Op = "truncate"  // a segment
	OpRename   Op = "rename"    // the path is the new one
	OpSyncDir  Op = "sync dir"  // fsync
	OpMkdir    Op = "mkdir"     // a directory inside a data directory
	OpRemove   Op = "remove"    // a file
	OpOpen     Op = "open"      // a chunk file or a segment, for reading
	OpRead     Op = "read"      // from a chunk file or a segment
	OpStat     Op = "stat"      // a data directory, or its identity.json, by a probe
)

// Hook is called before each operation on the disk. If it returns an error, the operation is skipped and fails
// with that error. This is how tests make a disk fail or hang.
// It may be called by several goroutines at once.
type Hook func(op Op, path string) error

// System makes the file system calls of a Disk. It calls the test Hook before each operation, reports each
// failed write to refused, and the duration of each fsync to synced.
type System struct {
	hook    Hook
	refused func(op Op, size int64, err error) // may be nil
	synced  func(took time.Duration)           // nil when nobody measures
}

// timed calls sync on f, and reports the duration to d.synced.
func (d System) timed(sync func(*os.File) error, f *os.File) error {
	began := time.Now()
	err := sync(f)
	if d.synced != nil {
		d.synced(time.Since(began))
	}
	return err
}

// Before calls the test Hook, and returns nil if there is none. It is exported for callers that do their own
// I/O.
func (d System) Before(op Op, path string) error {
	if d.hook == nil {
		return nil
	}
	return d.hook(op, path)
}

// wrote reports a failed write of size bytes to refused, and returns err unchanged.
func (d System) wrote(op Op, size int64, err error) error {
	if err != nil && d.refused != nil {
		d.refused(op, size, err)
	}
	return err
}

// Create makes a file that is not there yet.
func (d System) Create(path string) (f *os.File, err error) {
	if err = d.Before(OpCreate, path); err == nil {
		f, err = os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	}
	return f, d.wrote(OpCreate, 0, err)
}

// Mkdir makes a directory. It fails with fs.ErrExist when something has the name.
func (d System) Mkdir(path string) error {
	err := d.Before(OpMkdir, path)
	if err == nil {
		err = os.Mkdir(path, 0o700)
	}
	return d.wrote(OpMkdir, 0, err)
}

// allocate reserves disk space for the first size bytes of f, so that a full disk is noticed now.
func (d System) allocate(f *os.File, size int64) error {
	err := d.Before(OpAllocate, f.Name())
	if err == nil {
		err = allocate(f, size)
	}
	return d.wrote(OpAllocate, size, err)
}

// allocateAhead is like allocate, but leaves the length of the file as it is.
func (d System) allocateAhead(f *os.File, size int64) error {
	err := d.Before(OpAllocate, f.Name())
	if err == nil {
		err = allocateAhead(f, size)
	}
	return d.wrote(OpAllocate, size, err)
}

// Write appends to a file.
func (d System) Write(f *os.File, p []byte) error {
	err := d.Before(OpWrite, f.Name())
	if err == nil {
		_, err = f.Write(p)
	}
	return d.wrote(OpWrite, int64(len(p)), err)
}

// SyncFile makes a file durable, but not its name.
func (d System) SyncFile(f *os.File) error {
	err := d.Before(OpSyncFile, f.Name())
	if err == nil {
		err = d.timed((*os.File).Sync, f)
	}
	return d.wrote(OpSyncFile, 0, err)
}

// WriteAt writes at an offset.
func (d System) WriteAt(f *os.File, p []byte, offset int64) error {
	err := d.Before(OpWrite, f.Name())
	if err == nil {
		_, err = f.WriteAt(p, offset)
	}
	return d.wrote(OpWrite, int64(len(p)), err)
}

// SyncData is fdatasync: SyncFile without the metadata that is not needed to read the file again.
func (d System) SyncData(f *os.File) error {
	err := d.Before(OpSyncData, f.Name())
	if err == nil {
		err = d.timed(fdatasync, f)
	}
	return d.wrote(OpSyncData, 0, err)
}

// Truncate cuts a file off.
func (d System) Truncate(f *os.File, size int64) error {
	if err := d.Before(OpTruncate, f.Name()); err != nil {
		return err
	}
	return f.Truncate(size)
}

// Place renames a file to a name that must be free.
func (d System) Place(from, to string) error {
	err := d.Before(OpRename, to)
	if err == nil {
		err = renameNoReplace(from, to)
	}
	return d.wrote(OpRename, 0, err)
}

// linkAndUnlink renames without replacing, in two steps. A crash between them
// leaves a second name in tmp, which the next start removes.
func linkAndUnlink(from, to string) error {
	if err := os.Link(from, to); err != nil {
		return err
	}
	return os.Remove(from)
}

// Replace renames a file to a name that may be taken.
func (d System) Replace(from, to string) error {
	err := d.Before(OpRename, to)
	if err == nil {
		err = os.Rename(from, to)
	}
	return d.wrote(OpRename, 0, err)
}

// SyncDir makes the names in a directory durable.
func (d System) SyncDir(path string) error {
	err := d.Before(OpSyncDir, path)
	if err != nil {
		return d.wrote(OpSyncDir, 0, err)
	}
	dir, err := openDir(path)
	if err != nil {
		return err
	}
	return d.wrote(OpSyncDir, 0, errors.Join(d.timed((*os.File).Sync, dir), dir.Close()))
}

// Remove removes a file.
func (d System) Remove(path string) error {
	if err := d.Before(OpRemove, path); err != nil {
		return err
	}
	return os.Remove(path)
}

// Open opens a regular file for reading.
func (d System) Open(path string) (*os.File, error) {
	if err := d.Before(OpOpen, path); err != nil {
		return nil, err
	}
	return OpenRegular(path, os.O_RDONLY)
}

// OpenListed is a faster Open for a path that a listing has just shown to be a regular file. It saves two stat
// calls and the update of the access time, because a start after a crash opens millions of files.
func (d System) OpenListed(path string) (*os.File, error) {
	if err := d.Before(OpOpen, path); err != nil {
		return nil, err
	}
	if f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|noAccessTime, 0); err == nil {
		return f, nil
	}
	// O_NOATIME is refused for another user's file. After any other failure, OpenRegular gives the better error.
	return OpenRegular(path, os.O_RDONLY)
}

// OpenToMark opens an existing file for reading and writing, as package segment needs to mark a record as
// removed.
func (d System) OpenToMark(path string) (*os.File, error) {
	if err := d.Before(OpOpen, path); err != nil {
		return nil, err
	}
	return OpenRegular(path, os.O_RDWR)
}

// ReadAt fills p from an offset on.
func (d System) ReadAt(f *os.File, p []byte, offset int64) error {
	if err := d.Before(OpRead, f.Name()); err != nil {
		return err
	}
	_, err := f.ReadAt(p, offset)
	return err
}

// ReadCached fills p from the page cache, and tells whether all of it was there. With a Hook it always returns
// false, so that tests see each read.
func (d System) ReadCached(f *os.File, p []byte, offset int64) bool {
	return d.hook == nil && readCached(f, p, offset)
}

// ReadWhole is ReadAt, but returns a Damage if the file ends too early.
func (d System) ReadWhole(f *os.File, p []byte, offset int64) error {
	err := d.ReadAt(f, p, offset)
	if errors.Is(err, io.EOF) {
		return Damage("the file has become shorter")
	}
	return err
}

// WriteFile replaces path by a file with this content, or leaves it as it was.
func (d System) WriteFile(path string, content []byte) error {
	return d.ReplaceFile(path, func(f *os.File) error { return d.Write(f, content) })
}

// ReplaceFile is WriteFile for content that fill writes.
func (d System) ReplaceFile(path string, fill func(*os.File) error) (err error) {
	temp := path + ".tmp"
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return d.wrote(OpRemove, 0, err)
	}
	f, err := d.Create(temp)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = f.Close()       // the caller gets the first error
			_ = os.Remove(temp) // if this fails, the next attempt removes the file
		}
	}()
	if err := fill(f); err != nil {
		return err
	}
	if err := d.SyncFile(f); err != nil {
		return err
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := d.Replace(temp, path); err != nil {
		return err
	}
	return d.SyncDir(filepath.Dir(path))
}
