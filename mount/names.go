//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// failedIn records what the error of a request in a directory says about that directory, and returns the error for
// the kernel. If the root is stale, failedIn refreshes it for the kernel's retry.
func (fs *fileSystem) failedIn(ctx context.Context, dir *node, err error) error {
	if err = fs.nodes.Failed(dir, err); err == syscall.ESTALE && dir.ID == inodes.RootID {
		_ = fs.restat(ctx, dir) // the kernel tries again, and is told then
	}
	return err
}

// Forget implements fuse.RawFileSystem.
func (fs *fileSystem) Forget(id, lookups uint64) { fs.nodes.Forget(id, lookups) }

// writableLocation returns the cluster's location of a name that is about to change, with the path that a first try
// must check (see paths.go). It fails with EROFS in a snapshot.
func (fs *fileSystem) writableLocation(t try, at name) (location, error) {
	p, err := fs.nodes.LocationIn(at)
	if err != nil {
		return p, err
	}
	if p.InSnapshot() {
		return p, syscall.EROFS
	}
	p.Expected, err = fs.expect(t, at.Dir)
	return p, err
}

// newNode is what a program asks to be made.
type newNode struct {
	mode, umask, device uint32
	target, longTarget  string // see posix.EscapeTarget
	pinned              bool   // it is opened at once, so the session pins it
}

// add creates a file, directory, link or special file under a name, and tells the kernel of its node.
func (fs *fileSystem) add(ctx context.Context, t try, in *fuse.InHeader, text string, what newNode, out *fuse.EntryOut) (*node, error) {
	at := name{Dir: fs.nodes.Get(in.NodeId), Name: text}
	attributes, err := fs.firstAttributes(at, in.Owner, what)
	if err != nil {
		return nil, err
	}
	options := inodes.MakeOptions{Directory: what.mode&syscall.S_IFMT == syscall.S_IFDIR, Target: what.target, Attributes: attributes}
	return fs.arrive(ctx, t, at, out, func(p location) (result inodes.Touched, err error) {
		if !what.pinned {
			return fs.cluster.Create(ctx, p, options)
		}
		err = fs.session.with(ctx, func(token uint64) (err error) {
			options.Session = token
			options.Unfinished = true
			if result, err = fs.cluster.Create(ctx, p, options); err == nil {
				fs.session.record(token, result.Inode, true)
				fs.files.RecordSpace(p.Path, result.FreeSpace)
			}
			return err
		})
		if errors.Is(err, client.ErrTooLarge) { // the session is full
			err = syscall.ENFILE
		}
		return result, err
	})
}

// arrive calls do, which creates or links something under a name. It then records the node, and fills in out.
func (fs *fileSystem) arrive(ctx context.Context, t try, at name, out *fuse.EntryOut, do func(location) (inodes.Touched, error)) (*node, error) {
	p, err := fs.writableLocation(t, at)
	if err != nil {
		return nil, err
	}
	requestedAt := time.Now()
	result, err := do(p)
	if err != nil {
		return nil, fs.failedIn(ctx, at.Dir, err)
	}
	fs.nodes.Touched(result, requestedAt, at.Dir)
	i := slices.IndexFunc(result.Inodes, func(info inodes.Inode) bool { return info.Inode == result.Inode })
	if i < 0 { // somebody has removed it already
		return nil, syscall.ENOENT
	}
	n := fs.nodes.Learn(at, result.Inodes[i], requestedAt)
	fs.tellEntry(n, fs.config.AttrTimeout-time.Since(requestedAt), out)
	return n, nil
}

func (fs *fileSystem) serveAdd(in *fuse.InHeader, text string, what newNode, out *fuse.EntryOut) fuse.Status {
	return fs.serveChange(in, name{Dir: fs.nodes.Get(in.NodeId), Name: text}, func(ctx context.Context, t try) error {
		if what.mode&syscall.S_IFMT == syscall.S_IFSOCK { // the kernel does not repeat bind(2)
			t.first = false // so it is treated as a second try
		}
		_, err := fs.add(ctx, t, in, text, what, out)
		return err
	})
}

// Mknod implements fuse.RawFileSystem. The kernel does all that a FIFO, a socket or a device does.
func (fs *fileSystem) Mknod(_ <-chan struct{}, in *fuse.MknodIn, name string, out *fuse.EntryOut) fuse.Status {
	return fs.serveAdd(&in.InHeader, name, newNode{mode: in.Mode, umask: in.Umask, device: in.Rdev}, out)
}

// Mkdir implements fuse.RawFileSystem.
func (fs *fileSystem) Mkdir(_ <-chan struct{}, in *fuse.MkdirIn, name string, out *fuse.EntryOut) fuse.Status {
	return fs.serveAdd(&in.InHeader, name, newNode{mode: syscall.S_IFDIR | in.Mode, umask: in.Umask}, out)
}

// Symlink implements fuse.RawFileSystem.
func (fs *fileSystem) Symlink(_ <-chan struct{}, in *fuse.InHeader, target, name string, out *fuse.EntryOut) fuse.Status {
	stored, long := posix.EscapeTarget(target)
	return fs.serveAdd(in, name, newNode{mode: syscall.S_IFLNK | 0o777, target: stored, longTarget: long}, out)
}

// Readlink implements fuse.RawFileSystem.
func (fs *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	return []byte(targetOf(fs.nodes.Info(fs.nodes.Get(in.NodeId)).Entry)), fuse.OK
}

// Link implements fuse.RawFileSystem. It commits first: programs publish a file by linking it.
func (fs *fileSystem) Link(_ <-chan struct{}, in *fuse.LinkIn, text string, out *fuse.EntryOut) fuse.Status {
	n, at := fs.nodes.Get(in.Oldnodeid), name{Dir: fs.nodes.Get(in.NodeId), Name: text}
	return fs.serveChange(&in.InHeader, at, func(ctx context.Context, t try) (err error) {
		if err := fs.settle(ctx, n, openfile.Linked); err != nil {
			return openfile.NeverStale(err)
		}
		source := fs.nodes.LocationOf(n)
		if source.InSnapshot() {
			return syscall.EXDEV
		}
		if t.node == n { // else it is named by a descriptor
			if source.Expected, err = fs.expect(t, n); err != nil {
				return err
			}
		}
		if err := fs.storeInherited(ctx, n, at.Dir); err != nil {
			return err
		}
		if err := fs.storeLongName(ctx, n, text); err != nil {
			return err
		}
		_, err = fs.arrive(ctx, t, at, out, func(to location) (inodes.Touched, error) {
			result, err := fs.cluster.Link(ctx, source, to)
			return result, fs.nodes.Failed(n, err)
		})
		return err
	})
}

// displace calls free, which removes or replaces the name at. If the file with that name is open, or may be opened
// again (see orphans), displace has the cluster keep it pinned, through the protocol.Keeping that it passes to free.
func (fs *fileSystem) displace(ctx context.Context, at name, free func(protocol.Keeping) (inodes.Touched, error)) error {
	n := fs.nodes.Child(at)
	var f *file
	if n != nil && fs.nodes.Info(n).Type == client.TypeFile {
		f = fs.nodes.FileOf(n)
		if err := f.Take(ctx); err != nil {
			return err
		}
		defer f.Give()
	}
	var keep protocol.Keeping
	orphaned := f != nil && fs.orphans.keep(ctx, n)
	if orphaned || f != nil && f.State() != openfile.Closed {
		keep = protocol.Keeping{Session: fs.session.current(), Inode: fs.nodes.Info(n).Inode}
	}
	result, err := free(keep)
	if result.Inode == keep.Inode || unanswered(err) || ctx.Err() != nil { // it was pinned, or may have been
		fs.session.record(keep.Session, keep.Inode, false)
	}
	if orphaned && result.Inode != keep.Inode {
		fs.orphans.release(n.ID)
	}
	if err != nil {
		return err
	}
	fs.nodes.Unnamed(at, n, result)
	if f != nil {
		f.Removed()
	}
	return nil
}

// remove does not use the trash: programs delete what they mean to be gone, temporary files above all.
func (fs *fileSystem) remove(in *fuse.InHeader, text string, directory bool) fuse.Status {
	at := name{Dir: fs.nodes.Get(in.NodeId), Name: text}
	return fs.serveChange(in, at, func(ctx context.Context, t try) error {
		return fs.displace(ctx, at, func(keep protocol.Keeping) (result inodes.Touched, err error) {
			if err := fs.cluster.BeforeRemove(ctx); err != nil {
				return result, err
			}
			p, err := fs.writableLocation(t, at)
			requestedAt := time.Now()
			if err == nil {
				result, err = fs.cluster.Remove(ctx, p, directory, keep)
			}
			if err != nil {
				return result, fs.failedAt(ctx, at, requestedAt, err)
			}
			fs.nodes.Touched(result, requestedAt, at.Dir)
			return result, nil
		})
	})
}

// failedAt is failedIn for a change of a name, which may not be what the kernel takes it for.
func (fs *fileSystem) failedAt(ctx context.Context, at name, requestedAt time.Time, err error) error {
	if errors.Is(err, client.ErrNotFound) {
		fs.nodes.Vanished(at, requestedAt)
	}
	return fs.failedIn(ctx, at.Dir, err)
}

// Unlink implements fuse.RawFileSystem.
func (fs *fileSystem) Unlink(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return fs.remove(in, name, false)
}

// Rmdir implements fuse.RawFileSystem.
func (fs *fileSystem) Rmdir(_ <-chan struct{}, in *fuse.InHeader, name string) fuse.Status {
	return fs.remove(in, name, true)
}

// Rename implements fuse.RawFileSystem. It commits first: see File.Publish.
func (fs *fileSystem) Rename(_ <-chan struct{}, in *fuse.RenameIn, oldName, newName string) fuse.Status {
	if in.Flags&^(unix.RENAME_NOREPLACE|unix.RENAME_EXCHANGE) != 0 {
		return fuse.EINVAL
	}
	from, to := name{Dir: fs.nodes.Get(in.NodeId), Name: oldName}, name{Dir: fs.nodes.Get(in.Newdir), Name: newName}
	return fs.serveChange(&in.InHeader, to, func(ctx context.Context, t try) error {
		if in.Flags&unix.RENAME_EXCHANGE != 0 {
			return fs.exchange(ctx, t, from, to)
		}
		how := openfile.Moved
		if fs.nodes.Child(to) != nil {
			how = openfile.Replacing
		}
		if err := fs.prepareMove(ctx, from, to, how); err != nil {
			return err
		}
		// An open under a delegation does not fetch the file's layout, so moveUnder must see that open and pin the
		// file. BeginRename stops new such opens, and taking the file's lock waits for one that is under way.
		end := fs.cluster.BeginRename(fs.nodes.Info(from.Dir).Inode)
		defer end()
		if n := fs.nodes.Child(from); n != nil {
			f := fs.nodes.FileOf(n)
			if err := f.Take(ctx); err != nil {
				return err
			}
			f.Give()
		}
		return fs.displace(ctx, to, func(keep protocol.Keeping) (inodes.Touched, error) {
			return fs.move(ctx, t, from, to, in.Flags == 0, keep) // without RENAME_NOREPLACE it may replace
		})
	})
}

// prepareMove stores all that a file or a tree must have when it appears under its new name.
func (fs *fileSystem) prepareMove(ctx context.Context, from, to name, how openfile.Naming) error {
	moved := fs.nodes.Child(from)
	if err := fs.settle(ctx, moved, how); err != nil {
		return openfile.NeverStale(err)
	}
	if err := fs.files.PublishBelow(ctx, moved, how); err != nil {
		return openfile.NeverStale(err)
	}
	if fs.nodes.LostAt(from) {
		return syscall.EIO
	}
	if err := fs.storeInherited(ctx, moved, to.Dir); err != nil {
		return err
	}
	return fs.storeLongName(ctx, moved, to.Name)
}

// storeLongName stores the attribute that a long name needs (see posix.LongName), before a node gets that name. The
// node may be nil. Unless it has hard links, the attributes of its former long names are removed.
func (fs *fileSystem) storeLongName(ctx context.Context, n *node, text string) error {
	attribute, value := posix.LongName(text)
	if attribute == "" {
		return nil
	}
	if n == nil {
		return syscall.ESTALE
	}
	f := fs.nodes.FileOf(n)
	if err := f.Take(ctx); err != nil {
		return err
	}
	defer f.Give()
	info := fs.nodes.Info(n)
	present, _ := posix.LongName(fs.nodes.LastName(n).Name)
	var former []string
	for other := range info.Attributes.All() {
		if info.Links < 2 && other != present && strings.HasPrefix(other, dfs.AttrLongNamePrefix) {
			former = append(former, other)
		}
	}
	return fs.setAttributes(ctx, f, map[string]string{attribute: value}, former...)
}

func (fs *fileSystem) move(ctx context.Context, t try, from, to name, replace bool, keep protocol.Keeping) (result inodes.Touched, err error) {
	source, err := fs.writableLocation(t, from)
	target, bad := fs.writableLocation(t, to)
	requestedAt := time.Now()
	if err = cmp.Or(err, bad); err == nil {
		err = fs.moveUnder(ctx, fs.nodes.Child(from), func() (err error) {
			result, err = fs.cluster.Move(ctx, source, target, replace, keep)
			return err
		})
	}
	if err != nil {
		return result, fs.failedIn(ctx, to.Dir, fs.failedAt(ctx, from, requestedAt, err))
	}
	fs.nodes.Touched(result, requestedAt, from.Dir, to.Dir)
	fs.nodes.Moved(from, to, result)
	return result, nil
}

// moveUnder calls move for a node, which may be nil, with the precautions that delegations need: a directory is
// moved while no delegation is held, and an open file is pinned first.
func (fs *fileSystem) moveUnder(ctx context.Context, n *node, move func() error) error {
	switch {
	case !fs.config.takesDelegations() || n == nil: // no precaution is needed
	case fs.nodes.Info(n).IsDir():
		return fs.cluster.Alone(ctx, move)
	case fs.nodes.IsOpen(n): // its reader may have yet to ask for the list of chunks
		fs.pinReaders(0)
	}
	return move()
}
