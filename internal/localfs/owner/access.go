package owner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Modes of access(2).
const (
	maySearch = 1
	mayWrite  = 2
)

// CanUseDir tells whether this user can write in a directory, or create it with its parents.
func CanUseDir(dir string) error {
	info, err := os.Stat(dir)
	switch parent := filepath.Dir(filepath.Clean(dir)); {
	case errors.Is(err, fs.ErrNotExist) && parent != dir:
		if _, err := os.Lstat(dir); err == nil {
			return fmt.Errorf("%s is a symbolic link to nothing", dir)
		}
		return CanUseDir(parent)
	case err != nil:
		return err
	case !info.IsDir():
		return fmt.Errorf("%s is not a directory", dir)
	}
	return access(dir, mayWrite|maySearch)
}

// CanUseFile tells whether this user can write a regular file, or create it. Its directory must exist.
func CanUseFile(name string) error {
	info, err := os.Stat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return access(filepath.Dir(name), mayWrite|maySearch)
	case err != nil:
		return err
	case !info.Mode().IsRegular():
		return fmt.Errorf("%s is not a regular file", name)
	}
	return access(name, mayWrite)
}

func access(path string, mode uint32) error {
	if err := syscall.Access(path, mode); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

// HasChunks tells whether the directory holds chunks, or may hold some.
func (d *Directory) HasChunks() bool { return d.chunks && d.holdsChunks() }
