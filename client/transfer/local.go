package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// local is a tree on this machine.
type local struct{ root string }

func (t *local) path(key string) string { return filepath.Join(t.root, key) }

func (t *local) scan(ctx context.Context, follow bool, visit func(*item) bool, failed func(string, error)) error {
	real := t.root
	_, err := os.Lstat(real)
	if follow {
		real, err = filepath.EvalSymlinks(real)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return &dfs.Error{Code: dfs.NotFound, Message: "there is no " + t.root + " on this machine", Cause: err}
	}
	if err != nil {
		return err
	}
	t.root = real
	var walk func(key string)
	walk = func(key string) {
		var entries []fs.DirEntry
		it, err := t.item(key)
		if err == nil && visit(it) && it.mode.IsDir() && ctx.Err() == nil {
			entries, err = os.ReadDir(t.path(key))
		}
		if err != nil {
			failed(key, err)
		}
		for _, entry := range entries {
			walk(path.Join(key, entry.Name()))
		}
	}
	walk(top)
	return ctx.Err()
}

func (t *local) item(key string) (*item, error) {
	info, err := os.Lstat(t.path(key))
	if err != nil {
		return nil, err
	}
	it := &item{key: key, mode: info.Mode() & (fs.ModeType | fs.ModePerm), mtime: info.ModTime()}
	it.device, it.inode = identity(info)
	switch it.mode.Type() {
	case 0:
		it.size = info.Size()
	case fs.ModeSymlink:
		it.target, err = os.Readlink(t.path(key))
	}
	return it, err
}

func identity(info fs.FileInfo) (device, inode uint64) {
	stat := info.Sys().(*syscall.Stat_t)
	return uint64(stat.Dev), stat.Ino
}

// open opens the very file that the scan has seen. Whoever can write to the tree might have put a
// link to a secret in its place since, or a pipe that never ends.
func (t *local) open(ctx context.Context, c *client.Client, it *item) (*client.Source, error) {
	same := func(info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		if device, inode := identity(info); device != it.device || inode != it.inode || !info.Mode().IsRegular() {
			return dfs.Errorf(dfs.Conflict, "%s was replaced during the transfer; run it again", t.path(it.key))
		}
		return nil
	}
	if err := same(os.Lstat(t.path(it.key))); err != nil {
		return nil, err
	}
	file, err := c.OpenSource(ctx, t.path(it.key))
	if err != nil {
		return nil, err
	}
	if err := same(file.Stat()); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func (t *local) checksum(ctx context.Context, key string) (uint32, error) {
	f, err := os.Open(t.path(key))
	if err != nil {
		return 0, err
	}
	defer f.Close() // only read from
	sum := dfs.NewHash()
	for err == nil && ctx.Err() == nil {
		_, err = io.CopyN(sum, f, dfs.DefaultChunkSize)
	}
	if err == io.EOF {
		return sum.Sum32(), nil
	}
	return 0, cmp.Or(err, ctx.Err())
}

// enter leaves a directory open to its owner, whatever it is to be in the end.
func (t *local) enter(_ context.Context, it, old *item, preserve bool) error {
	name, permissions := t.path(it.key), fs.ModePerm
	if preserve && !it.noMode {
		permissions = it.mode.Perm() | 0o700
		if old != nil && old.mode&0o700 != 0o700 {
			return os.Chmod(name, permissions)
		}
	}
	if old != nil {
		return nil
	}
	if it.key == top {
		if err := os.MkdirAll(filepath.Dir(name), fs.ModePerm); err != nil {
			return err
		}
	}
	return os.Mkdir(name, permissions)
}

func (t *local) leave(ctx context.Context, it, _ *item) error {
	if now, err := t.item(it.key); err != nil || it.stampedLike(now) {
		return err
	}
	return t.stamp(ctx, it)
}

// clear makes sure that a download replaces what the scan has seen, and writes through nothing.
func (t *local) clear(it, old *item) error {
	name := t.path(it.key)
	if old != nil && !old.mode.IsRegular() && (it.key != top || old.target != "") {
		return os.Remove(name)
	}
	if _, err := os.Lstat(name); err == nil && old == nil {
		return dfs.Errorf(dfs.Exists, "%s has just appeared, or this file system takes it for a name that differs only in case or Unicode form; rename one of them", name)
	}
	return nil
}

func (t *local) link(ctx context.Context, it, old *item, preserve bool) error {
	if old != nil {
		if err := os.Remove(t.path(it.key)); err != nil {
			return err
		}
	}
	if err := os.Symlink(it.target, t.path(it.key)); err != nil || !preserve {
		return err
	}
	return t.stamp(ctx, it)
}

func (t *local) stamp(_ context.Context, it *item) error {
	name := t.path(it.key)
	if !it.noMode && it.target == "" {
		if err := os.Chmod(name, it.mode.Perm()); err != nil {
			return err
		}
	}
	at, err := unix.TimeToTimespec(it.mtime)
	if err == nil {
		err = unix.UtimesNanoAt(unix.AT_FDCWD, name, []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return fmt.Errorf("the time of %s cannot be set: %w", name, err)
	}
	return nil
}

// remove opens directories that may not be written to, as those of a mirror may be.
func (t *local) remove(_ context.Context, key string) error {
	if err := os.RemoveAll(t.path(key)); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	err := filepath.WalkDir(t.path(key), func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			err = os.Chmod(name, 0o700)
		}
		return err
	})
	return cmp.Or(err, os.RemoveAll(t.path(key)))
}
