package disk

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"golang.org/x/sys/unix"
)

// TakeLock locks the directory for this process, until Close. It fails with Conflict if another process has it.
func (d *Disk) TakeLock() error {
	lock, err := d.openLock()
	if err != nil {
		return err
	}
	err = unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		_ = lock.Close() // nothing was written to it
		return dfs.Errorf(dfs.Conflict, "the data directory %s is in use by another process; stop that DataNode, or give this one its own directory", d.Dir)
	}
	if err != nil {
		_ = lock.Close() // nothing was written to it
		return Unreadable(d.Dir, err)
	}
	d.lock = lock
	return nil
}

// openLock opens the lock file, and creates it if it is missing. It fails if the name is not a regular file.
func (d *Disk) openLock() (*os.File, error) {
	path := filepath.Join(d.Dir, "lock")
	f, err := OpenRegular(path, os.O_RDWR)
	if isReadOnly(err) { // only NFS needs a writable file for the lock
		f, err = OpenRegular(path, os.O_RDONLY)
	}
	if IsMissing(err) {
		f, err = os.OpenFile(path, os.O_CREATE|os.O_RDWR|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0o600)
		err = d.wrote(OpCreate, 0, err)
	}
	switch {
	case IsDamage(err):
		return nil, Strange(path, err)
	case err != nil:
		return nil, Unreadable(d.Dir, err)
	}
	return f, nil
}
