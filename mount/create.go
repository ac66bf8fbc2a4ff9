//go:build linux

package mount

import (
	"context"
	"errors"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
)

// Create implements fuse.RawFileSystem. The file appears at once, empty, so that O_EXCL holds
// among all clients. Under a write delegation the creation may be queued, but is stored before anybody else can look.
func (fs *fileSystem) Create(_ <-chan struct{}, in *fuse.CreateIn, text string, out *fuse.CreateOut) fuse.Status {
	at := name{Dir: fs.nodes.Get(in.NodeId), Name: text}
	t := fs.retries.beginTry(in.Pid, at) // see paths.go for the two tries
	t.previous.drop()
	status := fs.serve(&in.InHeader, func(ctx context.Context) error {
		for range openTries {
			err := fs.create(ctx, t, in, text, out)
			switch {
			case errors.Is(err, client.ErrForbidden) && canUpload(in.Flags):
				return syscall.EACCES // the uploader tries next, and logs its own rejection
			case in.Flags&syscall.O_EXCL != 0: // an exclusive create is never repeated
				return err
			case errors.Is(err, client.ErrExists): // another client has created the name first
				err = fs.openInstead(ctx, in, at, out)
				if !missing(err) { // else it has been removed again, so repeat
					return err
				}
			case err == syscall.ENOENT: // another client has already removed the new file, so repeat
			default:
				return err
			}
		}
		return syscall.ESTALE
	})
	if status == fuse.Status(syscall.ESTALE) {
		mayOpen := in.Flags&syscall.O_EXCL == 0
		fs.retries.put(in.Pid, &retry{name: text, dirs: []*node{at.Dir}, opens: mayOpen, pins: opensToWrite(in.Flags)})
	}
	return status
}

// openInstead opens the existing file when another client has created the name first, because the kernel may have no
// retry left (see paths.go). The kernel takes the result for a new file, and checks no permission. So unless access
// is plainly allowed, openInstead returns ESTALE and leaves the open to the kernel.
func (fs *fileSystem) openInstead(ctx context.Context, in *fuse.CreateIn, at name, out *fuse.CreateOut) error {
	n, opened, err := fs.lookupToOpen(ctx, at, opensToWrite(in.Flags))
	if err != nil {
		return err
	}
	if opened != nil && fs.plainlyAllowed(in, at.Dir, n) {
		dropsSetID := in.Flags&syscall.O_TRUNC != 0 && !capable(in.Caller, unix.CAP_FSETID)
		how := opening{by: in.Caller, flags: in.Flags, dropsSetID: dropsSetID}
		asSecondTry := &retry{node: n, opened: opened} // hands the opened file to openNode
		err = fs.openNode(ctx, n, asSecondTry, how, &out.OpenOut)
	} else {
		closeFile(opened)
		err = syscall.ESTALE
	}
	if err != nil {
		fs.nodes.Forget(n.ID, 1) // the kernel will not hear of it
		return err
	}
	fs.fillEntry(n, 0, &out.EntryOut)
	return nil
}

// plainlyAllowed tells whether the kernel would certainly let a caller open a file in a directory.
func (fs *fileSystem) plainlyAllowed(in *fuse.CreateIn, dir, n *node) bool {
	view := fs.nodes.View(n)
	attr := fs.attrIn(view)
	rights := attr.Mode
	switch {
	case attr.Uid == in.Uid: // the owner's bits
		rights >>= 6
	case fs.attrOf(dir).Mode&syscall.S_ISVTX != 0: // see protected_regular in proc_sys_fs(5)
		return false
	case capable(in.Caller, unix.CAP_DAC_OVERRIDE):
		return true
	case aclOf(view.Entry, xattrAccessACL) != nil: // left to the kernel
		return false
	case attr.Gid == in.Gid || slices.Contains(statusField(in.Pid, "Groups"), decimal(attr.Gid)):
		rights >>= 3 // the group's bits
	default:
		rights &= rights >> 3 // only rights that both the group and others have, as the caller's groups may be unknown
	}
	var needed uint32
	if in.Flags&syscall.O_ACCMODE != syscall.O_WRONLY {
		needed |= unix.R_OK
	}
	if opensToWrite(in.Flags) {
		needed |= unix.W_OK
	}
	return rights&needed == needed
}

// Tmpfile implements fuse.RawFileSystem.
func (fs *fileSystem) Tmpfile(_ <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	if fs.session.current() == 0 { // only a pin keeps a file without a name
		return fuse.ENOTSUP
	}
	return fs.serve(&in.InHeader, func(ctx context.Context) error { return fs.create(ctx, try{}, in, "", out) })
}

// create makes an empty regular file, and opens it. With the name "", the file gets no name (O_TMPFILE).
func (fs *fileSystem) create(ctx context.Context, t try, in *fuse.CreateIn, name string, out *fuse.CreateOut) error {
	what := newNode{mode: syscall.S_IFREG | in.Mode, umask: in.Umask, pinned: true}
	n, err := fs.add(ctx, t, &in.InHeader, name, what, &out.EntryOut)
	if err != nil {
		return err
	}
	f := fs.nodes.FileOf(n)
	f.createdHere.Store(true)
	flags := in.Flags &^ syscall.O_TRUNC // any content was written after the creation, and must stay
	if err = f.Take(ctx); err == nil {
		err = fs.open(ctx, f, nil, opening{by: in.Caller, flags: flags}, &out.OpenOut)
		if err == nil {
			f.Made(fs.handles.get(out.Fh).Handle, out.Size == 0)
		}
		f.Give()
	}
	if err != nil {
		fs.nodes.Forget(n.ID, 1) // the kernel will not hear of it
	}
	return err
}
