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
// among all clients. Under a write delegation, that is before anybody else can look.
func (fs *fileSystem) Create(_ <-chan struct{}, in *fuse.CreateIn, text string, out *fuse.CreateOut) fuse.Status {
	at := name{Dir: fs.nodes.Get(in.NodeId), Name: text}
	t := fs.beginTry(in.Pid, at) // see paths.go for the two tries
	t.previous.drop()
	status := fs.serve(&in.InHeader, func(ctx context.Context) error {
		for range openTries {
			err := fs.create(ctx, t, in, text, out)
			switch {
			case errors.Is(err, client.ErrForbidden) && canUpload(in.Flags):
				return syscall.EACCES // the uploader tries next, and logs its own rejection
			case in.Flags&syscall.O_EXCL != 0: // the first result stands
				return err
			case errors.Is(err, client.ErrExists): // somebody else was faster
				if err = fs.openInstead(ctx, in, at, out); !missing(err) {
					return err
				}
			case err != syscall.ENOENT: // else somebody has removed it already
				return err
			}
		}
		return syscall.ESTALE
	})
	if status == fuse.Status(syscall.ESTALE) {
		fs.retries.expect(in.Pid, &retry{name: text, dirs: []*node{at.Dir}, opens: in.Flags&syscall.O_EXCL == 0, pins: writes(in.Flags)})
	}
	return status
}

// openInstead opens the existing file when another client has created the name first, because the kernel may have no
// retry left (see paths.go). The kernel takes the result for a new file, and checks no permission. So unless access
// is plainly allowed, openInstead returns ESTALE and leaves the open to the kernel.
func (fs *fileSystem) openInstead(ctx context.Context, in *fuse.CreateIn, at name, out *fuse.CreateOut) error {
	n, opened, err := fs.lookupToOpen(ctx, at, writes(in.Flags))
	if err != nil {
		return err
	}
	err = syscall.ESTALE
	if opened != nil && fs.plainlyAllowed(in, at.Dir, n) {
		how := opening{by: in.Caller, flags: in.Flags, dropsSetID: in.Flags&syscall.O_TRUNC != 0 && !capable(in.Caller, unix.CAP_FSETID)}
		err = fs.openNode(ctx, n, &retry{node: n, opened: opened}, how, &out.OpenOut)
	} else {
		closeFile(opened)
	}
	if err != nil {
		fs.nodes.Forget(n.ID, 1) // the kernel will not hear of it
		return err
	}
	fs.tellEntry(n, 0, &out.EntryOut)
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
		rights &= rights >> 3 // what both group and others may: the caller's groups may be unknown
	}
	var needed uint32
	if in.Flags&syscall.O_ACCMODE != syscall.O_WRONLY {
		needed |= unix.R_OK
	}
	if writes(in.Flags) {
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

func (fs *fileSystem) create(ctx context.Context, t try, in *fuse.CreateIn, name string, out *fuse.CreateOut) error {
	n, err := fs.add(ctx, t, &in.InHeader, name, newNode{mode: syscall.S_IFREG | in.Mode, umask: in.Umask, pinned: true}, &out.EntryOut)
	if err != nil {
		return err
	}
	f := fs.nodes.FileOf(n)
	flags := in.Flags &^ syscall.O_TRUNC // whatever it holds already was written after this open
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
