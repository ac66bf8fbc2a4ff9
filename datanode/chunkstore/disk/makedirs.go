package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// MakeDataDir makes the data directory and what is missing above it.
func (d *Disk) MakeDataDir() error {
	dir, err := filepath.Abs(d.Dir)
	if err != nil {
		return err
	}
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err // nil if the directory exists
	}
	return d.makeBelow(filepath.Dir(dir), dir)
}

// makeBelow makes dir in parent, which may be missing too. Each directory is
// durable before the next is made, so that a start that dies here leaves at
// most the last one in doubt.
func (d *Disk) makeBelow(parent, dir string) error {
	switch _, err := os.Stat(parent); {
	case errors.Is(err, fs.ErrNotExist):
		if err := d.makeBelow(filepath.Dir(parent), parent); err != nil {
			return err
		}
	case err != nil:
		return err
	default:
		if err := d.Settle(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.SyncDir(parent)
}

// Settle fsyncs the parent of an existing directory, because an earlier start may have made the directory and
// died. It ignores a parent that this user may not read: somebody else has made the directory then.
func (d *Disk) Settle(dir string) error {
	err := d.SyncDir(filepath.Dir(dir))
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// MakeFile creates a file in a subdirectory of the data directory. If somebody has removed that subdirectory,
// MakeFile creates it again, as long as the data directory itself is there.
func (d *Disk) MakeFile(path string) (*os.File, error) {
	f, err := d.Create(path)
	if !IsMissing(err) {
		return f, err
	}
	if err := d.Remake(filepath.Dir(path), d.Dir); err != nil {
		return nil, err
	}
	return d.Create(path)
}

// Remake creates a directory that was removed while in use, logs that as an error, and fsyncs its parent.
func (d *Disk) Remake(dir, parent string) error {
	d.Log.Error("a directory has been removed while it was in use, and is created again", "path", dir)
	if err := d.Mkdir(dir); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return d.SyncDir(parent)
}
