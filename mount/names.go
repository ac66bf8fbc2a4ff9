//go:build linux

package mount

import (
	"cmp"
	"errors"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
)

const (
	attrNone    = "dfs-none" // an attribute that nothing has
	removeTries = 4          // with a condition, before a file that changes all the time goes without
)

// add has something made under a name, and returns its node. The mode is stored unless it is the
// usual one.
func (fs *fileSystem) add(in *fuse.InHeader, name string, mode, usual uint32, out *fuse.EntryOut, do func(string, client.Attributes) error) (n *node, err error) {
	attributes, err := client.NewAttributes(fs.firstAttributes(in.Owner, mode, usual))
	if err != nil {
		return nil, err
	}
	dir := fs.node(in.NodeId)
	err = fs.at(dir, name, func(path string) error {
		if snapshotOf(path) != "" {
			return syscall.EROFS
		}
		if err := do(path, attributes); err != nil {
			return err
		}
		if n, err = fs.lookup(dir, name, path, out); err == nil {
			fs.locked(n.touch)
		}
		return err
	})
	return n, err
}

func (fs *fileSystem) makeFile(in *fuse.InHeader, name string, mode uint32, out *fuse.EntryOut) (*node, error) {
	return fs.add(in, name, mode, 0o644, out, func(path string, attributes client.Attributes) error {
		// With the anchor, a directory that was moved meanwhile is not made anew.
		_, err := fs.c.Upload(fs.ctx, path, strings.NewReader(""), client.UploadOptions{Anchor: 1, Attributes: attributes})
		return err
	})
}

// Mknod implements fuse.RawFileSystem. A cluster has no pipes, sockets or devices.
func (fs *fileSystem) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	if in.Mode&syscall.S_IFMT != syscall.S_IFREG {
		return fuse.EPERM
	}
	_, err := fs.makeFile(&in.InHeader, name, in.Mode, out)
	return fs.status(err)
}

// Link implements fuse.RawFileSystem. A file has one name.
func (fs *fileSystem) Link(<-chan struct{}, *fuse.LinkIn, string, *fuse.EntryOut) fuse.Status {
	return fuse.EPERM
}

// Mkdir implements fuse.RawFileSystem.
func (fs *fileSystem) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	_, err := fs.add(&in.InHeader, name, in.Mode, 0o755, out, func(path string, attributes client.Attributes) error {
		return fs.c.MkdirWith(fs.ctx, path, client.MkdirOptions{Attributes: attributes})
	})
	return fs.status(err)
}

// Symlink implements fuse.RawFileSystem.
func (fs *fileSystem) Symlink(_ <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	_, err := fs.add(in, name, 0o777, 0o777, out, func(path string, attributes client.Attributes) error {
		if _, err := fs.c.Lstat(fs.ctx, strings.TrimSuffix(path, name)); err != nil { // or it would be made anew
			return err
		}
		return fs.c.Symlink(fs.ctx, target, path, client.SymlinkOptions{Attributes: attributes})
	})
	return fs.status(err)
}

// Readlink implements fuse.RawFileSystem.
func (fs *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	return []byte(fs.entry(fs.node(in.NodeId)).Target()), fuse.OK
}

// displace has the name freed by do, and keeps its file for those who have it open.
func (fs *fileSystem) displace(dir *node, name string, do func() error) error {
	n := fs.child(dir, name)
	if n == nil {
		return do()
	}
	n.using.Lock()
	defer n.using.Unlock()
	if n.draft != nil {
		// If somebody has moved it away, it is not what gets deleted, and its changes must count.
		file, err := fs.current(n)
		if closeFile(file); err == nil {
			err = fs.pin(n)
		}
		if err == syscall.ESTALE {
			return do()
		}
		if err != nil {
			return err
		}
	}
	if err := do(); err != nil {
		return err
	}
	deleted := n.draft == nil || !fs.survives(n)
	fs.locked(func() { n.deleted = deleted })
	return nil
}

// survives tells whether an open file has a name still, because somebody has moved it away at the
// last moment. A pinned file can be read either way, but changed only while it has one; so this
// asks for a change that is none.
func (fs *fileSystem) survives(n *node) bool {
	err := fs.store(n, client.AttributeChange{Remove: []string{attrNone}})
	return err == nil || unanswered(err) // in doubt, its commit is to tell
}

// confirm says ESTALE when the path of a directory leads to another one now, in which the names mean
// other files. The caller holds moving.
func (fs *fileSystem) confirm(dir *node) error {
	path, err := fs.pathIn(dir, "")
	if err != nil || dir.id == fuse.FUSE_ROOT_ID {
		return err
	}
	if err := fs.restat(dir, path); err != nil {
		return err
	}
	_, err = fs.pathIn(dir, "")
	return err
}

// remove does not use the trash: programs delete what they mean to be gone, temporary files above all.
func (fs *fileSystem) remove(dir *node, name string, directory bool) error {
	return fs.displace(dir, name, func() error {
		return fs.at(dir, name, func(path string) error {
			if snapshotOf(path) != "" {
				return syscall.EROFS
			}
			var known client.Entry
			if n := fs.child(dir, name); n != nil && !directory {
				known = fs.entry(n)
			}
			err := fs.removeSeen(dir, path, known, directory, true)
			for try := 1; try <= removeTries && errors.Is(err, client.ErrConflict); try++ {
				err = fs.removeSeen(dir, path, client.Entry{}, directory, try < removeTries)
			}
			if err == nil {
				fs.locked(func() {
					delete(dir.children, name)
					dir.changed = time.Now()
				})
			}
			return err
		})
	})
}

// removeSeen looks at the file unless it is known, then at its directory, and deletes that version:
// in this order it cannot be one of a directory that has taken the place of dir.
func (fs *fileSystem) removeSeen(dir *node, path string, seen client.Entry, directory, conditional bool) (err error) {
	if seen.Version == 0 {
		seen, err = fs.c.Lstat(fs.ctx, path)
	}
	options := client.DeleteOptions{Permanent: true}
	switch err := cmp.Or(fs.confirm(dir), err); { // the kernel may not know yet what has the name now
	case err != nil:
		return err
	case directory && !seen.IsDir():
		return syscall.ENOTDIR
	case !directory && seen.IsDir():
		return syscall.EISDIR
	case conditional && !directory:
		options.If.Version = seen.Version
	}
	return fs.c.Delete(fs.ctx, path, options)
}

// Unlink implements fuse.RawFileSystem.
func (fs *fileSystem) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return fs.status(fs.remove(fs.node(in.NodeId), name, false))
}

// Rmdir implements fuse.RawFileSystem.
func (fs *fileSystem) Rmdir(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return fs.status(fs.remove(fs.node(in.NodeId), name, true))
}

// Rename implements fuse.RawFileSystem.
func (fs *fileSystem) Rename(_ <-chan struct{}, in *fuse.RenameIn, name, newName string) fuse.Status {
	if in.Flags&^unix.RENAME_NOREPLACE != 0 {
		return fuse.EINVAL
	}
	dir, newDir := fs.node(in.NodeId), fs.node(in.Newdir)
	status := fs.status(fs.settle(fs.child(dir, name)))
	if status == fuse.Status(syscall.ESTALE) || status.Ok() && fs.lostAt(dir, name) {
		return fuse.EIO // after ESTALE the kernel would try again, and move what is left of the file
	} else if !status.Ok() {
		return status
	}
	return fs.status(fs.displace(newDir, newName, func() error {
		return fs.move(dir, name, newDir, newName, client.Placing{Replace: in.Flags == 0})
	}))
}

// settle commits a node, which may be nil, before it is renamed. Otherwise a program that renames
// before it closes would put an empty file in the place of a good one.
func (fs *fileSystem) settle(n *node) error {
	if n == nil {
		return nil
	}
	n.using.Lock()
	defer n.using.Unlock()
	if n.draft == nil {
		return nil
	}
	return fs.commit(n)
}

// lostAt tells whether the file of a name is still open for somebody whose changes were dropped.
func (fs *fileSystem) lostAt(dir *node, name string) bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	now := dir.children[name]
	for _, h := range fs.handles {
		if n := h.node; n.lost && n.parent == dir && n.name == name && (now == nil || now.entry.Inode == n.entry.Inode) {
			return true
		}
	}
	return false
}

func (fs *fileSystem) move(dir *node, name string, newDir *node, newName string, how client.Placing) error {
	fs.moving.Lock()
	defer fs.moving.Unlock()
	from, err := fs.pathIn(dir, name)
	to, bad := fs.pathIn(newDir, newName)
	if err := cmp.Or(err, bad); err != nil {
		return err
	}
	if snapshotOf(from) != "" || snapshotOf(to) != "" {
		return syscall.EROFS
	}
	if err = fs.confirm(dir); err == nil && newDir != dir {
		err = fs.confirm(newDir)
	}
	if err != nil {
		return err
	}
	if err := fs.c.RenameWith(client.InOneStep(fs.ctx), from, to, how); err != nil {
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	delete(newDir.children, newName)
	if n := dir.children[name]; n != nil {
		n.attach(newDir, newName)
	}
	dir.changed, newDir.changed = time.Now(), time.Now()
	return nil
}
