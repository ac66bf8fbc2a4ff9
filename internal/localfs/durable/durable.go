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
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(temporary, file)
	}
	if err != nil {
		return errors.Join(err, Remove(temporary)) // on a full disk it has taken the last free space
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
	return errors.Join(write(Steady(file, file.Sync)), file.Sync(), file.Close())
}

// Create makes an empty file in the place of what may be left at path: to
// write into a FIFO, say, would wait for ever.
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
