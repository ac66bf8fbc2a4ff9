package owner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// Opened is the files and directories that a process has opened, so that it
// can find out whether their names still lead to them. It is to be filled before
// it is used by several goroutines.
type Opened struct {
	paths []string
	infos []fs.FileInfo
}

// Add takes note of what path leads to now.
func (o *Opened) Add(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	o.paths, o.infos = append(o.paths, path), append(o.infos, info)
	return nil
}

// AddFile is Add for a file that is open, whatever its name leads to by now.
func (o *Opened) AddFile(f *os.File) error {
	info, err := f.Stat()
	if err != nil {
		return err
	}
	o.paths, o.infos = append(o.paths, f.Name()), append(o.infos, info)
	return nil
}

// Check returns an error if a path no longer leads to the file that it led to when it was added. It skips a path for
// which that cannot be found out; see Untold.
func (o *Opened) Check() error {
	for i, path := range o.paths {
		switch now, err := os.Stat(path); {
		case err != nil && Untold(err): // skip the path
		case err != nil:
			return err
		case !os.SameFile(now, o.infos[i]):
			return fmt.Errorf("%s is another one", path)
		}
	}
	return nil
}

// Untold tells whether err says nothing about the file itself, because the process lacks a permission, file
// descriptors or memory.
func Untold(err error) bool {
	return errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}
