package offsite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Local is a Destination on this machine. Of the attributes it keeps mode and time, and the owner
// when it runs as root.
type Local struct {
	Path   string
	Warn   func(message string)
	DryRun bool // make no directory

	root *os.Root // which no path and no symbolic link can leave
	top  string   // the name of the first entry in it
}

// Close releases the directory.
func (l *Local) Close() {
	if l.root != nil {
		_ = l.root.Close() // nothing is written through it
	}
}

func localError(err error) error {
	errno, _ := errors.AsType[syscall.Errno](err)
	if _, coded := errors.AsType[*dfs.Error](err); err == nil || coded {
		return err
	}
	code, known := map[syscall.Errno]dfs.Code{
		unix.EEXIST: dfs.Exists, unix.EISDIR: dfs.IsDirectory, unix.ENOTDIR: dfs.NotDirectory, unix.ENOTEMPTY: dfs.NotEmpty, unix.ELOOP: dfs.IsSymlink,
		unix.ENAMETOOLONG: dfs.TooLarge, unix.EFBIG: dfs.TooLarge, unix.EMLINK: dfs.TooLarge, unix.EINVAL: dfs.Invalid, unix.EILSEQ: dfs.Invalid,
		0: dfs.Invalid, // os.Root has refused a path
	}[errno]
	if !known {
		code = dfs.Internal
	}
	return dfs.Errorf(code, "%w", err)
}

func (l *Local) name(e *archive.Entry) string { return path.Join(l.top, e.Path) }

// createMode keeps what has a stored mode private until it gets that.
func createMode(e *archive.Entry, usual fs.FileMode) fs.FileMode {
	if _, stored := e.Attributes.Mode(); stored {
		return usual & 0o700
	}
	return usual
}

// Begin is part of Destination.
func (l *Local) Begin(_ context.Context, top *archive.Entry) (empty bool, err error) {
	dir := filepath.Clean(l.Path)
	if !l.DryRun {
		if err := makeTop(dir, top); err != nil {
			return false, localError(err)
		}
	}
	if l.top = "."; top.Type != archive.Directory {
		dir, l.top = filepath.Dir(dir), filepath.Base(dir)
	}
	if l.root, err = os.OpenRoot(dir); l.DryRun && errors.Is(err, fs.ErrNotExist) {
		return true, nil
	} else if err != nil {
		return false, localError(err)
	}
	opened, err := l.root.Open(".")
	if err != nil {
		return false, localError(err)
	}
	defer opened.Close() // only read from
	_, err = opened.Readdirnames(1)
	return err == io.EOF, nil // anything else only costs lookups
}

func makeTop(dir string, top *archive.Entry) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o777); err != nil || top.Type != archive.Directory {
		return err
	}
	if err := os.Mkdir(dir, createMode(top, 0o777)); !errors.Is(err, fs.ErrExist) {
		return err
	}
	return nil
}

// Mkdir is part of Destination.
func (l *Local) Mkdir(_ context.Context, dir *archive.Entry, replace bool) error {
	name := l.name(dir)
	err := l.root.Mkdir(name, createMode(dir, 0o777))
	if !errors.Is(err, fs.ErrExist) {
		return localError(err)
	}
	if info, err := l.root.Lstat(name); err != nil || info.IsDir() {
		return localError(err)
	}
	if !replace {
		return dfs.Errorf(dfs.Exists, "a file or a link is in its place; give --force to replace that")
	}
	if err := l.root.Remove(name); err != nil {
		return localError(err)
	}
	return localError(l.root.Mkdir(name, createMode(dir, 0o777)))
}

// Find is part of Destination.
func (l *Local) Find(_ context.Context, e *archive.Entry) (*Existing, error) {
	name := l.name(e)
	info, err := l.root.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, localError(err)
	}
	there := &Existing{Size: info.Size(), MTime: info.ModTime(), Open: func() (OpenFile, error) {
		file, err := l.root.Open(name)
		return localFile{file}, localError(err)
	}}
	switch info.Mode().Type() {
	case fs.ModeDir:
		there.Type = archive.Directory
	case 0:
		there.Type = archive.File
	case fs.ModeSymlink:
		there.Type = archive.Symlink
		there.Target, err = l.root.Readlink(name)
	}
	return there, localError(err)
}

type localFile struct{ *os.File }

func (f localFile) SkipHole(offset int64) int64 {
	data, err := f.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) {
		return math.MaxInt64
	} else if err != nil { // the file system does not tell
		return offset
	}
	return data
}

// Write is part of Destination.
func (l *Local) Write(_ context.Context, e *archive.Entry, content Content, how Replacing) error {
	if node, special := e.Attributes.Node(); special && e.Size == 0 {
		l.Warn(fmt.Sprintf("%.300q is left out: a special file (%s) is restored only into a cluster", e.Path, node))
		return nil
	}
	return l.place(e, how != Keep, func(partial string) error {
		if target, ok := e.Attributes.Get(dfs.AttrTarget); ok {
			if err := l.root.Symlink(target, partial); err != nil {
				return err
			}
			return l.describe(partial, e)
		}
		file, err := l.root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, createMode(e, 0o666))
		if err != nil {
			return err
		}
		if err = fill(file, e, content); err == nil {
			err = cmp.Or(l.describe(partial, e), file.Sync())
		}
		return cmp.Or(err, file.Close())
	})
}

func fill(file *os.File, e *archive.Entry, content Content) error {
	end := int64(0)
	for piece, err := range content {
		if err == nil {
			_, err = file.WriteAt(piece.Data, piece.At)
		}
		if end = piece.At + int64(len(piece.Data)); err != nil {
			return err
		}
	}
	if end < e.Size {
		return file.Truncate(e.Size)
	}
	return nil
}

// Link is part of Destination.
func (l *Local) Link(_ context.Context, e *archive.Entry, to string, how Replacing) error {
	return l.place(e, how != Keep, func(partial string) error { return l.root.Link(to, partial) })
}

// place has create make an entry under another name, and then moves it.
func (l *Local) place(e *archive.Entry, replace bool, create func(partial string) error) error {
	name := l.name(e)
	partial := Partial(name)
	err := create(partial)
	if errors.Is(err, fs.ErrExist) {
		if err = l.root.Remove(partial); err == nil {
			err = create(partial)
		}
	}
	if err == nil && !replace {
		if _, missing := l.root.Lstat(name); missing == nil {
			err = dfs.Errorf(dfs.Exists, "something else is in its place; give --force to replace that")
		}
	}
	if err == nil {
		err = l.root.Rename(partial, name)
	}
	if err != nil || e.Links > 1 { // rename(2) leaves two names of one file as they are
		_ = l.root.Remove(partial) // it may not exist
	}
	return localError(err)
}

// Finish is part of Destination.
func (l *Local) Finish(_ context.Context, dir *archive.Entry, _ bool) error {
	return localError(l.describe(l.name(dir), dir))
}

// describe sets time, owner and mode. Only the mode would follow a symbolic link, which has none.
func (l *Local) describe(name string, e *archive.Entry) error {
	dir, err := l.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close() // only read from
	at, err := unix.TimeToTimespec(e.MTime)
	if err == nil {
		err = unix.UtimesNanoAt(int(dir.Fd()), path.Base(name), []unix.Timespec{at, at}, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return fmt.Errorf("set the time: %w", err)
	}
	uid, gid := ownerID(e, dfs.AttrUID), ownerID(e, dfs.AttrGID)
	if os.Geteuid() == 0 && max(uid, gid) >= 0 {
		if err := l.root.Lchown(name, uid, gid); err != nil { // as on NFS, or in a container
			l.Warn(fmt.Sprintf("the owner of %.300q is not restored: %s", e.Path, errors.Unwrap(err)))
		}
	}
	mode, stored := e.Attributes.Mode()
	if !stored || e.Type == archive.Symlink {
		return nil
	}
	if e.Type == archive.File && mode&(fs.ModeSetuid|fs.ModeSetgid) != 0 {
		info, err := l.root.Lstat(name)
		if err != nil {
			return err
		}
		owner := info.Sys().(*syscall.Stat_t)
		mode = dfs.CopiedMode(mode, int(owner.Uid) == uid, int(owner.Gid) == gid)
	}
	return l.root.Chmod(name, mode)
}

// ownerID returns -1 for none.
func ownerID(e *archive.Entry, attribute string) int {
	text, _ := e.Attributes.Get(attribute)
	id, err := strconv.ParseUint(text, 10, 32)
	if err != nil {
		return -1
	}
	return int(id)
}
