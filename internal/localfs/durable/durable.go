package durable

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// Replace puts data in the place of file so that a power cut leaves the old
// or the new content.
func Replace(file string, data []byte) error {
	return ReplaceVia(file+".tmp", file, data, nil)
}

// ReplaceVia is Replace by way of the given temporary file in the same directory: processes that
// may replace a file at the same time each need their own. prepare, unless it is nil, sets the
// owner or the mode before the new content gets its name.
func ReplaceVia(temporary, file string, data []byte, prepare func(*os.File) error) error {
	f, err := Create(temporary)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	if err == nil && prepare != nil {
		err = prepare(f)
	}
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(temporary, file)
	}
	if err != nil {
		return errors.Join(err, Remove(temporary)) // on a full disk, a leftover would hold the last free space
	}
	return SyncDir(filepath.Dir(file))
}

// Write creates a file at path, lets write fill it, and syncs it. The name of the file survives a power cut only
// after SyncDir.
func Write(path string, write func(io.Writer) error) error {
	file, err := Create(path)
	if err != nil {
		return err
	}
	err = write(Steady(file, file.Sync))
	return errors.Join(err, file.Sync(), file.Close())
}

// Create removes whatever is at path, and creates an empty file there. Opening a leftover is not safe: writing to a
// FIFO, for example, would block for ever.
func Create(path string) (*os.File, error) {
	if err := Remove(path); err != nil {
		return nil, err
	}
	return os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
}

// Remove removes a file, if there is one.
func Remove(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// SyncDir makes the names in a directory outlive a power cut.
func SyncDir(path string) error {
	d, err := os.Open(path)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
