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
	"strings"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Local is a Destination in a directory of this machine. Of the archived attributes it restores the modification
// time, and the metadata that package posix supports.
type Local struct {
	Path   string
	Warn   func(message string)
	DryRun bool // make no directory
	Scope  posix.Scope

	root *os.Root // which no path and no symbolic link can leave
	top  string   // the name of the first entry in it

	flusher *flusher // makes written files durable
	escaped sync.Map // by Entry.Path, the names of directories and linked files that are not stored as they are
}

// Close releases the directory.
func (l *Local) Close() {
	if l.root != nil {
		_ = l.root.Close() // nothing is written through it
	}
}

// localError gives an error of the operating system a dfs code, unless it has one.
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

// name returns the path of an entry below l.root, with escaped names decoded. It must be called for a directory
// before the entries in it, because it remembers the directory's name for them.
func (l *Local) name(e *archive.Entry) string {
	stored := strings.TrimSuffix(e.Path[len(e.Parent()):], "/")
	name := path.Join(l.nameAt(e.Parent()), posix.UnescapeName(stored, e.Attributes))
	if name != path.Join(l.top, e.Path) && (e.Type == archive.Directory || e.Links > 1) {
		l.escaped.Store(e.Path, name)
	}
	return name
}

// nameAt returns the name of an earlier directory or linked file.
func (l *Local) nameAt(entryPath string) string {
	if name, differs := l.escaped.Load(entryPath); differs {
		return name.(string)
	}
	return path.Join(l.top, entryPath)
}

// createMode returns the mode to create an entry with. An entry with archived permissions stays private to its
// owner until those are applied.
func createMode(e *archive.Entry, usual fs.FileMode) fs.FileMode {
	if e.Attributes.HasPermissions() {
		return usual & 0o700 // only the owner's bits
	}
	return usual
}

// Begin is part of Destination.
func (l *Local) Begin(_ context.Context, top *archive.Entry, parents Parents) (empty bool, err error) {
	dir := filepath.Clean(l.Path)
	if !l.DryRun {
		if err := l.makeTop(dir, top, parents); err != nil {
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
	l.flusher = newFlusher(flushFileSystem, sharesFlushWith(opened))
	_, err = opened.Readdirnames(1)
	return err == io.EOF, nil // anything else only costs lookups
}

func (l *Local) makeTop(dst string, top *archive.Entry, parents Parents) error {
	absolute, err := filepath.Abs(dst)
	if err == nil {
		err = l.makeParents(absolute, filepath.Dir(absolute), parents)
	}
	if err != nil || top.Type != archive.Directory {
		return err
	}
	if err := os.Mkdir(dst, createMode(top, 0o777)); !errors.Is(err, fs.ErrExist) {
		return err
	}
	info, err := os.Stat(dst)
	if err != nil || !info.IsDir() {
		return err
	}
	return closeExisting(top, info, func(mode fs.FileMode) error { return os.Chmod(dst, mode) })
}

// makeParents makes dir, which is above dst, and what is missing above it. They stay open to their owners.
func (l *Local) makeParents(dst, dir string, parents Parents) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := l.makeParents(dst, filepath.Dir(dir), parents); err != nil {
		return err
	}
	permissions, _ := parents(dst, dir)
	if err := os.Mkdir(dir, createMode(&archive.Entry{Attributes: permissions}, 0o777)); err != nil {
		return err
	}
	opened, err := os.OpenFile(dir, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer opened.Close() // nothing is written through it
	metadata := posix.FromStored(fs.ModeDir, permissions)
	metadata.Mode |= 0o700
	if err := metadata.Give(opened, l.Scope.Local()); !errors.Is(err, posix.ErrNotKept) {
		return err
	}
	return nil // what is restored below it will lack the same, and is reported
}

// closeExisting keeps others out of a directory that is to be private, until Finish.
func closeExisting(dir *archive.Entry, there fs.FileInfo, chmod func(fs.FileMode) error) error {
	if dir.MTime.IsZero() || !posix.FromStored(fs.ModeDir, dir.Attributes).Private() {
		return nil
	}
	return chmod(there.Mode()&^0o077 | 0o700) // nothing for group and others, all for the owner
}

// Mkdir is part of Destination.
func (l *Local) Mkdir(_ context.Context, dir *archive.Entry, replace bool) error {
	name := l.name(dir)
	err := l.root.Mkdir(name, createMode(dir, 0o777))
	if !errors.Is(err, fs.ErrExist) {
		return localError(err)
	}
	if info, err := l.root.Lstat(name); err != nil {
		return localError(err)
	} else if info.IsDir() {
		return localError(closeExisting(dir, info, func(mode fs.FileMode) error { return l.root.Chmod(name, mode) }))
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
	case 0: // a regular file
		there.Type = archive.File
	case fs.ModeNamedPipe:
		if node, _ := e.Attributes.Node(); node.Type == fs.ModeNamedPipe {
			there.Type = archive.File
		}
	case fs.ModeSymlink:
		there.Type = archive.Symlink
		there.Target, err = l.root.Readlink(name)
		there.Target, _ = posix.EscapeTarget(there.Target)
	}
	return there, localError(err)
}

type localFile struct{ *os.File }

func (f localFile) SkipHole(offset int64) int64 {
	data, err := f.Seek(offset, unix.SEEK_DATA)
	if errors.Is(err, unix.ENXIO) { // no data from the offset on
		return math.MaxInt64
	} else if err != nil { // the file system does not tell
		return offset
	}
	return data
}

// Write is part of Destination.
func (l *Local) Write(_ context.Context, e *archive.Entry, content Content, how Replacing) error {
	node, _ := e.Attributes.Node()
	switch {
	case e.Size > 0: // a file with content is a regular one, whatever its attributes say
		node = dfs.Node{}
	case node.Type == fs.ModeSocket:
		l.Warn(fmt.Sprintf("%.300q is left out: it is a socket", e.Path))
		return nil
	case node.Type&fs.ModeDevice != 0:
		return dfs.Errorf(dfs.Invalid, "a device (%s) is restored only into a cluster", node)
	}
	var notKept error
	describe := func(partial string, file *os.File) error {
		if notKept = l.describe(partial, file, e); errors.Is(notKept, posix.ErrNotKept) {
			return nil
		}
		return notKept
	}
	err := l.place(e, how != Keep, func(partial string) error {
		if target, ok := e.Attributes.Get(dfs.AttrTarget); ok {
			if err := l.root.Symlink(posix.UnescapeTarget(target, e.Attributes), partial); err != nil {
				return err
			}
			return describe(partial, nil)
		}
		if node.Type == fs.ModeNamedPipe {
			return l.makePipe(partial, e, describe)
		}
		file, err := l.root.OpenFile(partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, createMode(e, 0o666))
		if err != nil {
			return err
		}
		if err = fill(file, e, content); err == nil {
			err = cmp.Or(describe(partial, file), l.flusher.flush(file, e.Size))
		}
		return cmp.Or(err, file.Close())
	})
	return cmp.Or(err, notKept)
}

func (l *Local) makePipe(name string, e *archive.Entry, describe func(string, *os.File) error) error {
	if err := unix.Mkfifo(filepath.Join(l.root.Name(), name), uint32(createMode(e, 0o666))); err != nil {
		return err
	}
	pipe, err := l.root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer pipe.Close() // nothing is written through it
	if info, err := pipe.Stat(); err != nil || info.Mode().Type() != fs.ModeNamedPipe {
		return cmp.Or(err, dfs.Errorf(dfs.Conflict, "it was replaced during the restore"))
	}
	return describe(name, pipe)
}

// fill writes the ranges of a file, and extends it if it ends in a hole.
func fill(file *os.File, e *archive.Entry, content Content) error {
	end := int64(0)
	for byteRange, err := range content {
		if err == nil {
			_, err = file.WriteAt(byteRange.Data, byteRange.At)
		}
		if end = byteRange.At + int64(len(byteRange.Data)); err != nil {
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
	return l.place(e, how != Keep, func(partial string) error { return l.root.Link(l.nameAt(to), partial) })
}

// place calls create to make an entry under a temporary name, and then renames it, so that it appears whole.
func (l *Local) place(e *archive.Entry, replace bool, create func(partial string) error) error {
	name := l.name(e)
	partial := Partial(name)
	err := create(partial)
	if errors.Is(err, fs.ErrExist) { // left by an interrupted restore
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
	name := l.name(dir)
	opened, err := l.root.OpenFile(name, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_DIRECTORY, 0)
	if err != nil {
		return localError(err)
	}
	defer opened.Close() // nothing is written through it
	return localError(l.describe(name, opened, dir))
}

// describe sets the modification time and the metadata of an entry. opened is nil for a symbolic link.
func (l *Local) describe(name string, opened *os.File, e *archive.Entry) error {
	dir, err := l.root.Open(path.Dir(name))
	if err != nil {
		return err
	}
	defer dir.Close() // only read from
	if err := posix.SetMTime(int(dir.Fd()), path.Base(name), e.MTime); err != nil {
		return fmt.Errorf("set the time: %w", err)
	}
	switch e.Type {
	case archive.Symlink:
		return posix.FromStored(fs.ModeSymlink, e.Attributes).GiveLink(filepath.Join(l.root.Name(), name), l.Scope.Local())
	case archive.Directory:
		return posix.FromStored(fs.ModeDir, e.Attributes).Give(opened, l.Scope.Local())
	}
	info, err := opened.Stat() // a file or a pipe
	if err != nil {
		return err
	}
	return posix.FromStored(info.Mode(), e.Attributes).Give(opened, l.Scope.Local())
}
