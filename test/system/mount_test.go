//go:build linux

package system

import (
	"cmp"
	"io"
	"os"
	"syscall"

	"github.com/dfs-go/dfs-go/test/testbed/scenario"
)

// mountPoint is a scenario.FileSystem through the kernel.
type mountPoint string

func (m mountPoint) path(name string) string { return string(m) + name }

type file struct{ *os.File }

func (f file) Lock() error { return syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) }

func (m mountPoint) OpenFile(name string, flags int) (scenario.File, error) {
	f, err := os.OpenFile(m.path(name), flags, 0o644)
	if err != nil {
		return nil, err
	}
	return file{f}, nil
}

func (m mountPoint) ReadDir(name string) (names []string, _ error) {
	entries, err := os.ReadDir(m.path(name))
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names, err
}

func (m mountPoint) Mkdir(name string) error { return os.Mkdir(m.path(name), 0o755) }

func (m mountPoint) SyncDir(name string) error {
	dir, err := os.Open(m.path(name))
	if err != nil {
		return err
	}
	return cmp.Or(dir.Sync(), dir.Close())
}

func (m mountPoint) Access(name string) error { return syscall.Access(m.path(name), 0) }

func (m mountPoint) Truncate(name string, size int64) error { return os.Truncate(m.path(name), size) }

func (m mountPoint) Copy(from, to string) error {
	source, err := os.Open(m.path(from))
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.Create(m.path(to))
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return cmp.Or(err, target.Close())
}

func (m mountPoint) Rename(from, to string) error { return os.Rename(m.path(from), m.path(to)) }

func (m mountPoint) Link(from, to string) error { return os.Link(m.path(from), m.path(to)) }

func (m mountPoint) Unlink(name string) error { return syscall.Unlink(m.path(name)) }

func (m mountPoint) Free() (int64, error) {
	var space syscall.Statfs_t
	err := syscall.Statfs(string(m), &space)
	return int64(space.Bavail) * space.Bsize, err
}
