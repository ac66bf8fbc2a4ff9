package transfer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"sync"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/localfile"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// local is a tree on this machine. It implements tree and destination; tree.go says what their methods do.
type local struct {
	root     string
	rootID   fileID      // as scanned
	preserve bool        // Options.Preserve
	scope    posix.Scope // which metadata is kept
	isTarget bool        // it is the target of a download

	forcing sync.Mutex // held while forceRemove has made a directory writable
}

// fileID identifies a file, to recognize hard links and replaced files. In a cluster, device holds the file's
// version, because two snapshots may have the same inode with different content.
type fileID struct{ device, inode uint64 }

func idOf(info fs.FileInfo) fileID {
	stat := info.Sys().(*syscall.Stat_t)
	return fileID{uint64(stat.Dev), stat.Ino}
}

func newLocal(root string, o Options) *local {
	return &local{root: root, preserve: o.Preserve, scope: o.scope().Local()}
}

func (t *local) path(key string) string { return filepath.Join(t.root, key) }

func (t *local) spellings() []string {
	absolute, _ := filepath.Abs(t.root) // after an error it is "", a spelling that the matcher ignores
	real, _ := filepath.EvalSymlinks(absolute)
	return []string{absolute, real, filepath.Clean(t.root)}
}

func (t *local) scan(ctx context.Context, follow bool, visit func(*item) bool, failed func(string, error)) error {
	real := t.root
	_, err := os.Lstat(real)
	if follow && err == nil {
		real, err = filepath.EvalSymlinks(real)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return &dfs.Error{Code: dfs.NotFound, Message: "there is no " + t.root + " on this machine", Cause: err}
	}
	if err != nil {
		return err
	}
	t.root = real
	var walk func(key string, parent *item)
	walk = func(key string, parent *item) {
		it, err := t.item(key)
		if err != nil {
			failed(key, err)
			return
		}
		if key == top {
			t.rootID = it.id
		} else {
			it.parent = parent.id
			// Only directories are compared, because on overlayfs a file has another device than its directory.
			onOtherDevice := it.mode.IsDir() && it.id.device != t.rootID.device
			it.mounted = parent.mounted || onOtherDevice
		}
		if !visit(it) || !it.mode.IsDir() || ctx.Err() != nil {
			return
		}
		entries, err := os.ReadDir(t.path(key))
		if err != nil {
			failed(key, err)
			return
		}
		for _, entry := range entries {
			walk(path.Join(key, entry.Name()), it)
		}
	}
	walk(top, nil)
	return ctx.Err()
}

func (t *local) item(key string) (*item, error) {
	info, err := os.Lstat(t.path(key))
	if err != nil {
		return nil, err
	}
	return t.itemOf(key, info)
}

func (t *local) itemOf(key string, info fs.FileInfo) (it *item, err error) {
	it = &item{key: key, mode: info.Mode() & (fs.ModeType | dfs.ModeBits), mtime: posix.StorableTime(info.ModTime()), id: idOf(info)}
	it.linked = !info.IsDir() && info.Sys().(*syscall.Stat_t).Nlink > 1
	switch it.mode.Type() {
	case 0: // a regular file
		it.size = info.Size()
	case fs.ModeSymlink:
		it.linkTarget, err = os.Readlink(t.path(key))
	case fs.ModeDir: // has neither size nor target
	default: // a pipe, a socket or a device
		device := uint64(info.Sys().(*syscall.Stat_t).Rdev)
		it.node = dfs.Node{Type: it.mode.Type(), Major: unix.Major(device), Minor: unix.Minor(device)}.String()
	}
	if err != nil || !t.preserve {
		return it, err
	}
	metadata, err := posix.Read(t.path(key), info, t.scope)
	// In a target, metadata that may not be read is no failure: it counts as different, and is set anew.
	tolerated := t.isTarget && errors.Is(err, fs.ErrPermission)
	if err != nil && !tolerated {
		return nil, err
	}
	all, err := metadata.Stored()
	if err == nil {
		if it.node != "" {
			all[dfs.AttrNode] = it.node
		}
		it.stored, err = client.NewAttributes(all)
	}
	if err != nil {
		return nil, isolated{dfs.Errorf(dfs.CodeOf(err), "%s cannot be stored: %w; --no-xattrs leaves extended attributes out", t.path(key), err)}
	}
	return it, nil
}

func isGone(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) }

// vanished is true if the entry is missing now, or was missing when err occurred and is back. The root must still be
// the one that was scanned; otherwise the whole tree is gone, as after an unmount.
func (t *local) vanished(_ context.Context, key string, err error) bool {
	_, errNow := os.Lstat(t.path(key))
	cameBack := errors.Is(err, syscall.ENOENT) && errNow == nil
	wasGone := isGone(errNow) || cameBack
	if key == top || !wasGone {
		return false
	}
	root, err := os.Lstat(t.root)
	return err == nil && idOf(root) == t.rootID
}

// open opens a source file for an upload, and returns it with a fresh item that describes it as it is now. It accepts
// the file that the scan has seen, or a regular file that an editor has since saved in its place. Anything else is
// refused: whoever can write to the tree might have swapped in a pipe that never ends, or a symbolic link to a secret,
// at the file's name or at a directory above it.
func (t *local) open(ctx context.Context, c *client.Client, it *item) (*client.Source, *item, error) {
	name := t.path(it.key)
	replaced := &dfs.Error{Code: dfs.Conflict, Message: name + " was replaced during the transfer; run it again", Cause: localfile.ErrChanged}
	info, err := os.Lstat(name)
	if err != nil {
		return nil, nil, err
	}
	id := idOf(info)
	if !info.Mode().IsRegular() {
		return nil, nil, replaced
	}
	// Below the top, another file than the scanned one is accepted only in the directory that was scanned.
	isAnother := id != it.id && it.key != top
	if isAnother && !isEntryOf(it.parent, name, id) {
		return nil, nil, replaced
	}
	file, err := c.OpenSource(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	info, err = file.Stat()
	if err == nil && (idOf(info) != id || !info.Mode().IsRegular()) {
		err = replaced // between Lstat and OpenSource
	}
	if err == nil {
		it, err = t.itemOf(it.key, info)
	}
	if err != nil {
		return nil, nil, errors.Join(err, file.Close())
	}
	return file, it, nil
}

// isEntryOf tells whether name stands for the file id in the directory parent.
func isEntryOf(parent fileID, name string, id fileID) bool {
	fd, err := unix.Open(filepath.Dir(name), unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd) // only read from
	var dir, file unix.Stat_t
	if unix.Fstat(fd, &dir) != nil || unix.Fstatat(fd, filepath.Base(name), &file, unix.AT_SYMLINK_NOFOLLOW) != nil {
		return false
	}
	return parent == fileID{uint64(dir.Dev), dir.Ino} && id == fileID{uint64(file.Dev), file.Ino}
}

func (t *local) fingerprint(ctx context.Context, key string) (fingerprint, error) {
	f, err := os.OpenFile(t.path(key), os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return fingerprint{}, err
	}
	defer f.Close() // only read from
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return fingerprint{}, cmp.Or(err, fmt.Errorf("%s is no longer a regular file", t.path(key)))
	}
	weak, strong := dfs.NewHash(), sha256.New()
	for err == nil && ctx.Err() == nil { // in pieces, to notice a cancellation
		_, err = io.CopyN(io.MultiWriter(weak, strong), f, dfs.DefaultChunkSize)
	}
	if err != io.EOF {
		return fingerprint{}, cmp.Or(err, ctx.Err())
	}
	return fingerprint{crc: weak.Sum32(), sha256: string(strong.Sum(nil))}, nil
}

func (t *local) sha256(ctx context.Context, key string) (string, error) {
	f, err := t.fingerprint(ctx, key)
	return f.sha256, err
}

// accepts refuses device nodes. Otherwise whoever may write to the cluster could gain access to a disk of this
// machine.
func (t *local) accepts(it *item) error {
	if it.mode&fs.ModeDevice == 0 {
		return nil
	}
	return dfs.Errorf(dfs.Invalid, "%s is a device (%s), which no download makes or changes; exclude it, or use cp -a from a mount", t.path(it.key), it.node)
}

// enter creates a directory, or prepares an existing one, for the files that follow. The owner gets full access
// until leave sets the final mode. Others get no more access than the source gives them, even before leave.
func (t *local) enter(_ context.Context, key string, it, old *item) error {
	if old != nil {
		return t.enterExisting(key, it, old)
	}
	if err := t.prepare(key); err != nil {
		return err
	}
	return os.Mkdir(t.path(key), t.initialMode(it))
}

// initialMode returns the mode with which enter creates a directory. The umask applies to it.
func (t *local) initialMode(it *item) fs.FileMode {
	source := it.metadata()
	switch {
	case source.Bare || it.unlisted: // there is no mode to copy
		return fs.ModePerm
	case !t.preserve:
		return source.LocalPerm() | 0o700
	case source.Private(): // its group and its ACL are still to come
		return 0o700
	}
	return (source.LocalPerm() | 0o700) &^ 0o022 // only the owner may write until leave
}

// enterExisting gives an existing directory the mode that it has until leave.
func (t *local) enterExisting(key string, it, old *item) error {
	source := it.metadata()
	if !t.preserve || source.Bare || it.unlisted { // there is no mode to copy
		return nil
	}
	mode := old.mode | 0o700
	if source.Private() && t.differences(it, old)&^posix.InXattrs != 0 {
		mode &^= 0o077 // shut out all but the owner while its permissions are not the source's
	}
	if mode == old.mode {
		return nil
	}
	return os.Chmod(t.path(key), mode)
}

func (t *local) leave(ctx context.Context, it, old *item) error {
	now, err := t.item(it.key)
	if err != nil || t.stamped(it, now) {
		return err
	}
	// stamp checks the inode. Pass the scanned directory if there was one, so that a swap since the scan is noticed.
	return t.stamp(ctx, it, cmp.Or(old, now))
}

// prepare is called before a new entry is written at key. It makes sure that the entry replaces nothing that the scan
// has not seen. If key is the top, it also creates the missing parent directories.
func (t *local) prepare(key string) error {
	if _, err := os.Lstat(t.path(key)); err == nil {
		return dfs.Errorf(dfs.Exists, "%s has just appeared, or this file system takes it for a name that differs only in case or Unicode form; rename one of them", t.path(key))
	}
	if key == top {
		return os.MkdirAll(filepath.Dir(t.path(top)), fs.ModePerm)
	}
	return nil
}

func (t *local) create(ctx context.Context, key string, it *item, _ bool) error {
	if err := cmp.Or(t.accepts(it), t.prepare(key)); err != nil {
		return err
	}
	if it.isSpecial() {
		return t.makePipe(ctx, key, it)
	}
	if err := os.Symlink(it.linkTarget, t.path(key)); err != nil || !t.preserve {
		return err
	}
	return t.setMetadata(key, it, 0) // a symbolic link needs no inode
}

func (t *local) makePipe(ctx context.Context, key string, it *item) error {
	if err := unix.Mkfifo(t.path(key), 0o600); err != nil {
		return &fs.PathError{Op: "mkfifo", Path: t.path(key), Err: err}
	}
	id, err := t.identify(ctx, key)
	if err != nil {
		return err
	}
	return t.setMetadata(key, it, id.inode)
}

func (t *local) differences(it, old *item) posix.Difference {
	now := old.metadata()
	return it.metadata().OverLocal(now, t.scope).Compare(now)
}

func (t *local) stamped(it, old *item) bool {
	return it.mtime.Equal(old.mtime) && t.differences(it, old) == 0
}

func (t *local) stamp(_ context.Context, it, old *item) error {
	if err := t.accepts(it); err != nil {
		return isolated{err}
	}
	return t.setMetadata(it.key, it, old.id.inode)
}

// setMetadata sets the metadata and the time of the source item on the entry at key. Unless the entry is a symbolic
// link, it must still have the given inode.
func (t *local) setMetadata(key string, it *item, inode uint64) (err error) {
	name := t.path(key)
	if it.linkTarget != "" {
		err = it.metadata().GiveLink(name, t.scope)
	} else {
		err = t.setOnDescriptor(name, it, inode)
	}
	if errors.Is(err, posix.ErrNotKept) { // some metadata could not be set; the time still is
		err = dfs.Errorf(dfs.Invalid, "%s is copied, but %w", t.path(it.key), err)
	} else if err != nil {
		return err
	}
	if err := posix.SetMTime(unix.AT_FDCWD, name, it.mtime); err != nil {
		return fmt.Errorf("the time of %s cannot be set: %w", name, err)
	}
	return err
}

// setOnDescriptor sets the metadata through an open descriptor, after checking its inode and type. Otherwise the
// owner of the directory could swap in another file, and have root change that file's owner or mode.
func (t *local) setOnDescriptor(name string, it *item, inode uint64) error {
	const flags = os.O_RDONLY | unix.O_NOFOLLOW | unix.O_NONBLOCK
	f, err := os.OpenFile(name, flags, 0)
	if errors.Is(err, fs.ErrPermission) && !it.metadata().Bare {
		// Even its owner may not read it. Change the mode for now, since the source has a mode to set afterwards.
		if os.Chmod(name, 0o700) == nil {
			f, err = os.OpenFile(name, flags, 0)
		}
	}
	if err != nil {
		return err
	}
	defer f.Close() // nothing is written through it
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if idOf(info).inode != inode || info.Mode().Type() != it.mode.Type() {
		return dfs.Errorf(dfs.Conflict, "%s was replaced during the transfer; run it again", name)
	}
	return it.metadata().Give(f, t.scope)
}

// overwrites is true if a regular file replaces a regular file, which a download does atomically by itself. It is also
// true if the user has named a device or a pipe as the target, which the download writes into.
func (t *local) overwrites(it, old *item) bool {
	namedDevice := it.key == top && old.isSpecial()
	return it.mode.IsRegular() && (old.mode.IsRegular() || namedDevice)
}

// swap renames the staged entry over old. If one of them is a directory, a rename cannot replace it, so old is first
// moved aside, and removed last.
func (t *local) swap(ctx context.Context, staged string, it, old *item) error {
	name := t.path(it.key)
	if !it.mode.IsDir() && !old.mode.IsDir() {
		return cmp.Or(os.Rename(t.path(staged), name), localfile.SyncDirectory(filepath.Dir(name)))
	}
	aside := path.Join(it.key, "..", localfile.PartialName(dfs.RandomHex()))
	if err := os.Rename(name, t.path(aside)); err != nil {
		return err
	}
	if err := os.Rename(t.path(staged), name); err != nil {
		return errors.Join(err, os.Rename(t.path(aside), name))
	}
	if err := localfile.SyncDirectory(filepath.Dir(name)); err != nil {
		return err
	}
	return t.remove(ctx, aside)
}

// remove deletes an entry with all below it, even in read-only directories, which a mirror may have.
func (t *local) remove(_ context.Context, key string) error {
	name := t.path(key)
	if localfile.IsPartial(name) && localfile.InUse(name) { // another download is writing it
		return nil
	}
	if err := os.RemoveAll(name); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	return t.forceRemove(name)
}

// forceRemove deletes name after making its directories writable. Its parent is made writable only meanwhile.
func (t *local) forceRemove(name string) error {
	t.forcing.Lock()
	defer t.forcing.Unlock()
	dir := filepath.Dir(name)
	restore := func() error { return nil }
	if parent, err := os.Lstat(dir); err == nil && parent.Mode()&0o200 == 0 {
		if os.Chmod(dir, parent.Mode()|0o200) == nil {
			restore = func() error { return os.Chmod(dir, parent.Mode()) }
		}
	}
	err := filepath.WalkDir(name, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			err = os.Chmod(name, 0o700)
		}
		return err
	})
	return cmp.Or(err, os.RemoveAll(name), restore()) // both calls run even after an error
}

func (t *local) discard(ctx context.Context, key string) error { return t.remove(ctx, key) }
