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
	receives bool        // it is the target of a download

	opening sync.Mutex // held while remove has made a directory writable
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
	absolute, _ := filepath.Abs(t.root) // "" is ignored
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
		} else { // files are not asked for their device: on overlayfs they have another
			it.parent, it.mounted = parent.id, parent.mounted || it.mode.IsDir() && it.id.device != t.rootID.device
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
		it.target, err = os.Readlink(t.path(key))
	case fs.ModeDir: // has neither size nor target
	default: // a pipe, a socket or a device
		device := uint64(info.Sys().(*syscall.Stat_t).Rdev)
		it.node = dfs.Node{Type: it.mode.Type(), Major: unix.Major(device), Minor: unix.Minor(device)}.String()
	}
	if err != nil || !t.preserve {
		return it, err
	}
	metadata, err := posix.Read(t.path(key), info, t.scope)
	if err != nil && !(t.receives && errors.Is(err, fs.ErrPermission)) { // what its owner may not read is set anew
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
	if _, now := os.Lstat(t.path(key)); key == top || !isGone(now) && !(errors.Is(err, syscall.ENOENT) && now == nil) {
		return false
	}
	root, err := os.Lstat(t.root)
	return err == nil && idOf(root) == t.rootID
}

// open opens a file that the scan has seen, or the one that an editor has since saved in its
// place, and describes it as it is now. Whoever can write to the tree might instead have put a
// link to a secret there or further up, or a pipe that never ends.
func (t *local) open(ctx context.Context, c *client.Client, it *item) (*client.Source, *item, error) {
	name := t.path(it.key)
	replaced := &dfs.Error{Code: dfs.Conflict, Message: name + " was replaced during the transfer; run it again", Cause: localfile.ErrChanged}
	info, err := os.Lstat(name)
	if err != nil {
		return nil, nil, err
	}
	id := idOf(info)
	// Another file is accepted only in the directory that was scanned.
	if !info.Mode().IsRegular() || id != it.id && it.key != top && !isEntryOf(it.parent, name, id) {
		return nil, nil, replaced
	}
	file, err := c.OpenSource(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	if info, err = file.Stat(); err == nil && (idOf(info) != id || !info.Mode().IsRegular()) {
		err = replaced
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
	return unix.Fstat(fd, &dir) == nil && unix.Fstatat(fd, filepath.Base(name), &file, unix.AT_SYMLINK_NOFOLLOW) == nil &&
		parent == fileID{uint64(dir.Dev), dir.Ino} && id == fileID{uint64(file.Dev), file.Ino}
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
	for err == nil && ctx.Err() == nil {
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
	source := it.metadata()
	permissions := fs.ModePerm // for a source without a mode; the umask applies
	if !source.Bare && !it.unlisted {
		permissions = source.LocalPerm() | 0o700
		if t.preserve && source.Private() { // its group and its ACL are still to come
			permissions = 0o700
		} else if t.preserve {
			permissions &^= 0o022 // only the owner may write until leave
		}
		if t.preserve && old != nil {
			meanwhile := old.mode | 0o700 // the mode of the existing directory until leave
			if source.Private() && t.differences(it, old)&^posix.InXattrs != 0 {
				meanwhile &^= 0o077 // shut out all but the owner while its permissions are not the source's
			}
			if meanwhile != old.mode {
				return os.Chmod(t.path(key), meanwhile)
			}
		}
	}
	if old != nil {
		return nil
	}
	if err := t.prepare(key); err != nil {
		return err
	}
	return os.Mkdir(t.path(key), permissions)
}

func (t *local) leave(ctx context.Context, it, old *item) error {
	now, err := t.item(it.key)
	if err != nil || t.stamped(it, now) {
		return err
	}
	return t.stamp(ctx, it, cmp.Or(old, now))
}

// prepare makes the parents of the top, and makes sure that a new entry replaces nothing that the
// scan has not seen.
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
	if err := os.Symlink(it.target, t.path(key)); err != nil || !t.preserve {
		return err
	}
	return t.give(key, it, 0) // a symbolic link needs no inode
}

func (t *local) makePipe(ctx context.Context, key string, it *item) error {
	if err := unix.Mkfifo(t.path(key), 0o600); err != nil {
		return &fs.PathError{Op: "mkfifo", Path: t.path(key), Err: err}
	}
	id, err := t.identify(ctx, key)
	if err != nil {
		return err
	}
	return t.give(key, it, id.inode)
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
	return t.give(it.key, it, old.id.inode)
}

// give gives the metadata and the time of an item to a symbolic link, or to the file or directory with an inode.
func (t *local) give(key string, it *item, inode uint64) (err error) {
	name := t.path(key)
	if it.target != "" {
		err = it.metadata().GiveLink(name, t.scope)
	} else {
		err = t.giveOpened(name, it, inode)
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

// giveOpened sets the metadata through an open descriptor, after checking its inode and type. Otherwise the owner
// of the directory could swap in another file, and have root change that file's owner or mode.
func (t *local) giveOpened(name string, it *item, inode uint64) error {
	const flags = os.O_RDONLY | unix.O_NOFOLLOW | unix.O_NONBLOCK
	f, err := os.OpenFile(name, flags, 0)
	if errors.Is(err, fs.ErrPermission) && !it.metadata().Bare && os.Chmod(name, 0o700) == nil { // its owner may not read it
		f, err = os.OpenFile(name, flags, 0)
	}
	if err != nil {
		return err
	}
	defer f.Close() // nothing is written through it
	if info, err := f.Stat(); err != nil || idOf(info).inode != inode || info.Mode().Type() != it.mode.Type() {
		return cmp.Or(err, dfs.Errorf(dfs.Conflict, "%s was replaced during the transfer; run it again", name))
	}
	return it.metadata().Give(f, t.scope)
}

// overwrites accepts a regular file, which a download replaces by a rename of its own, and a
// device or pipe that was named as the target.
func (t *local) overwrites(it, old *item) bool {
	return it.mode.IsRegular() && (old.mode.IsRegular() || it.key == top && old.isSpecial())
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

// remove makes read-only directories writable, as those of a mirror may be.
func (t *local) remove(_ context.Context, key string) error {
	name := t.path(key)
	if localfile.IsPartial(name) && localfile.InUse(name) { // another download is writing it
		return nil
	}
	if err := os.RemoveAll(name); !errors.Is(err, fs.ErrPermission) {
		return err
	}
	t.opening.Lock()
	defer t.opening.Unlock()
	restore := func() error { return nil }
	if parent, err := os.Lstat(filepath.Dir(name)); err == nil && parent.Mode()&0o200 == 0 && os.Chmod(filepath.Dir(name), parent.Mode()|0o200) == nil {
		restore = func() error { return os.Chmod(filepath.Dir(name), parent.Mode()) }
	}
	err := filepath.WalkDir(name, func(name string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			err = os.Chmod(name, 0o700)
		}
		return err
	})
	return cmp.Or(err, os.RemoveAll(name), restore())
}

func (t *local) discard(ctx context.Context, key string) error { return t.remove(ctx, key) }
