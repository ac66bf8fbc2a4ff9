package target

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/localfs/mounts"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Throttle is called before bytes are written, and limits the rate by blocking.
type Throttle = func(ctx context.Context, bytes int64) error

// Local is an archive.Store in a directory of this machine. Only the owner of the archive can read it.
type Local struct {
	Dir      string
	Throttle Throttle // may be nil
}

func (l Local) failed(err error) error {
	if err == nil {
		return nil
	}
	return dfs.Errorf(dfs.Unavailable, "the target cannot be used: %w", err)
}

// Create makes the directory, which only its owner can enter. It refuses a disk that is not mounted.
func (l Local) Create(context.Context) error {
	tables := mounts.Tables(os.ReadFile) // a conversion: the mount tables are read with os.ReadFile
	if err := tables.Check(l.Dir); err != nil {
		return l.failed(err)
	}
	return l.failed(os.MkdirAll(l.Dir, 0o700))
}

// absent tells whether err means that one file is missing from the archive. It returns false if the archive's whole
// directory is gone, as when its disk is not mounted.
func (l Local) absent(err error) bool {
	if !errors.Is(err, fs.ErrNotExist) {
		return false
	}
	_, err = os.Stat(l.Dir)
	return err == nil
}

// List is part of archive.Store.
func (l Local) List(_ context.Context, dir string) (all []archive.Object, _ error) {
	entries, err := os.ReadDir(filepath.Join(l.Dir, dir))
	if err != nil && !l.absent(err) {
		return nil, l.failed(err)
	}
	for _, entry := range entries {
		info, err := entry.Info()
		if err != nil && !l.absent(err) {
			return nil, l.failed(err)
		}
		if err == nil && info.Mode().IsRegular() {
			all = append(all, archive.Object{Dir: dir, Name: entry.Name(), Size: info.Size(), Stored: info.ModTime()})
		}
	}
	return all, nil
}

// Get is part of archive.Store.
func (l Local) Get(ctx context.Context, o archive.Object, offset, length int64) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	file, err := os.Open(filepath.Join(l.Dir, o.Path()))
	if l.absent(err) {
		return nil, dfs.Errorf(dfs.NotFound, "%w", err)
	} else if err != nil {
		return nil, l.failed(err)
	}
	defer file.Close() // only read from
	data := make([]byte, length)
	if _, err = file.ReadAt(data, offset); err == io.EOF {
		return nil, dfs.Errorf(dfs.Corrupt, "%s has become shorter", o.Path())
	}
	return data, l.failed(err)
}

// Put is part of archive.Store.
func (l Local) Put(ctx context.Context, o archive.Object, data []byte, _ time.Time) error {
	dir := filepath.Join(l.Dir, o.Dir)
	if err := os.Mkdir(dir, 0o700); err == nil {
		l.handOver(dir)
	} else if !errors.Is(err, fs.ErrExist) {
		return l.failed(err)
	}
	name := filepath.Join(dir, o.Name)
	partial := filepath.Join(dir, archive.PartialPrefix+rand.Text())
	defer os.Remove(partial) // it is gone after a success
	if err := l.write(ctx, partial, data); err != nil {
		return l.failed(err)
	}
	// Check, then rename. A hard link would do both atomically, but not all file systems have those. There is no
	// race, because nobody else knows the name before the file is there.
	if _, err := os.Lstat(name); err == nil {
		return dfs.Errorf(dfs.Exists, "%s exists", name)
	}
	if err := os.Rename(partial, name); err != nil {
		return l.failed(err)
	}
	return l.failed(cmp.Or(durable.SyncDir(dir), durable.SyncDir(l.Dir)))
}

// handOver gives a file that root has created to the owner of the archive's points directory, whose next run has to
// read the file. For other users it does nothing.
func (l Local) handOver(name string) {
	if points, err := os.Stat(filepath.Join(l.Dir, archive.Points)); err == nil && os.Geteuid() == 0 {
		_ = os.Lchown(name, int(points.Sys().(*syscall.Stat_t).Uid), -1) // some file systems have no owners
	}
}

// write creates a file and syncs it. It writes 1 MiB at a time, so that Throttle and the end of ctx take effect.
func (l Local) write(ctx context.Context, name string, data []byte) error {
	file, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	l.handOver(name)
	for step := range slices.Chunk(data, 1<<20) {
		err = context.Cause(ctx)
		if err == nil && l.Throttle != nil {
			err = l.Throttle(ctx, int64(len(step)))
		}
		if err == nil {
			_, err = file.Write(step)
		}
		if err != nil {
			return errors.Join(err, file.Close())
		}
	}
	return cmp.Or(file.Sync(), file.Close())
}

// Delete is part of archive.Store. The deletion of a restore point is synced, so that the point is durably gone
// before the objects that it uses are deleted.
func (l Local) Delete(_ context.Context, o archive.Object) error {
	err := os.Remove(filepath.Join(l.Dir, o.Path()))
	if l.absent(err) {
		return nil
	}
	if err == nil && o.Dir == archive.Points {
		err = durable.SyncDir(filepath.Join(l.Dir, o.Dir))
	}
	return l.failed(err)
}
