//go:build linux

package mount

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

const openTries = 16 // for a name that leads to another file each time it is asked for

// openPath opens what is at a path for as long as the mount lasts, but waits only until ctx ends.
// It returns neither a file nor an error when something else is there, or nothing.
//
// The layout is the list of a file's chunks. If the file can be pinned, openPath fetches only the start of a long
// layout. The rest is then found by the inode, even after the file is replaced or deleted. If pinned is true, the
// same request pins whichever file has the path.
func (fs *fileSystem) openPath(ctx context.Context, n *node, path string, pinned bool) (*client.File, error) {
	if err := fs.cluster.Flush(ctx); err != nil {
		return nil, err
	}
	life, cancel := context.WithCancel(context.WithoutCancel(fs.ctx))
	stop := context.AfterFunc(ctx, cancel)
	var options client.OpenOptions
	if inodes.SnapshotOf(path) == "" && fs.session.current() != 0 {
		options.Range = func(entry client.Entry) client.Range {
			if at := fs.nodes.LocationOf(n); at.Inode == entry.Inode && fs.session.hold(ctx, at.Ref) {
				return client.Range{} // pinned: the start of the layout is enough
			}
			return client.Range{Length: entry.Size} // the whole layout
		}
	}
	var opened *client.File
	var err error
	if pinned {
		opened, err = fs.c.OpenPinned(life, client.Lease{Token: fs.session.current()}, path)
	}
	if !pinned || errors.Is(err, client.ErrTooLarge) || errors.Is(err, client.ErrConflict) { // the session is full or over
		opened, err = fs.c.OpenWith(life, path, options)
	}
	if !stop() && err == nil { // ctx has ended, and with it the file's context
		closeFile(opened)
		return nil, ctx.Err()
	}
	switch {
	case err == nil && (opened.Entry().Path == path || pinned): // else a link was followed
		return opened, nil
	case err == nil || missing(err) || errors.Is(err, client.ErrIsDirectory) || errors.Is(err, client.ErrInvalid):
		closeFile(opened)
		return nil, nil
	}
	return nil, err
}

// lookupToOpen is a lookup that also opens a regular file, and pins it for a writer. Opened is nil for all else.
func (fs *fileSystem) lookupToOpen(ctx context.Context, at name, pins bool) (_ *node, opened *client.File, _ error) {
	pins = pins && fs.session.current() != 0
	for tries := range openTries {
		n, err := fs.lookup(ctx, at)
		if err != nil {
			return nil, nil, err
		}
		info := fs.nodes.Info(n)
		if inodes.TypeOf(info.Entry) != syscall.S_IFREG {
			return n, nil, nil
		}
		opened, err = fs.openPath(ctx, n, info.Path, pins && tries > 0)
		if opened != nil && !fs.nodes.Matches(n, opened.Entry()) { // it was replaced again; this one will do
			fs.nodes.Forget(n.ID, 1)
			n = fs.nodes.Learn(at, inodes.Plain(opened.Entry()), time.Now())
		}
		// A writer's file must be pinned. From the second round on, openPath has done that itself.
		if opened != nil && (!pins || fs.session.hold(ctx, fs.nodes.LocationOf(n).Ref) || tries > 0) {
			return n, opened, nil
		}
		closeFile(opened)
		if fs.nodes.Forget(n.ID, 1); err != nil {
			return nil, nil, err
		}
	}
	return nil, nil, syscall.ESTALE
}

// Open implements fuse.RawFileSystem. It asks the cluster, unless a delegation covers the file: that is close-to-open.
func (fs *fileSystem) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	n := fs.nodes.Get(in.NodeId)
	t := fs.beginTry(in.Pid, fs.nodes.LastName(n))
	// See paths.go for the two tries. Thread 0 is in another PID namespace, so its second try cannot be recognized.
	t.first = t.first && in.Pid != 0 && (t.previous == nil || t.previous.node != n)
	status := fs.serve(&in.InHeader, func(ctx context.Context) error {
		if err := fs.checkPath(t, n); err != nil {
			t.previous.drop()
			return err
		}
		return fs.openNode(ctx, n, t.previous, opening{in.Caller, in.Flags, in.Mode&fuse.OPEN_KILL_SUIDGID != 0}, out)
	})
	if status == fuse.Status(syscall.ESTALE) && in.Pid != 0 {
		at := fs.nodes.LastName(n)
		if t.node == n {
			at = t.at
		}
		fs.retries.expect(in.Pid, &retry{name: at.Name, dirs: []*node{at.Dir}, opens: true, pins: writes(in.Flags), node: n})
	}
	return status
}

// openNode opens a file that exists. It takes ownership of the retry, which may be nil.
func (fs *fileSystem) openNode(ctx context.Context, n *node, r *retry, how opening, out *fuse.OpenOut) error {
	defer r.drop()
	f := fs.nodes.FileOf(n)
	var granted editable
	if writes(how.flags) {
		inode := fs.nodes.Info(n).Inode
		err := fs.session.Use(ctx, inode) // so that its pin lasts until it has a write buffer
		if err != nil {
			return err
		}
		defer fs.session.Done(inode)
		if granted, err = fs.askToWrite(ctx, n); err != nil {
			return err
		}
	}
	if err := f.Take(ctx); err != nil {
		closeFile(granted.File)
		return err
	}
	opened, done, err := fs.openCurrent(ctx, f, granted.File, r)
	if err == nil {
		err = fs.open(ctx, f, opened, how, out)
	}
	if err == nil {
		fs.files.RecordSpace(fs.nodes.Info(n).Path, granted.FreeSpace)
	}
	done()
	if err == nil && fs.nodes.TakeResized(n) {
		fs.tellSize(f)
	}
	grown := f.sizeUntold() // the file is longer than the kernel may know
	f.Give()
	if err != nil {
		return err
	}
	return fs.completeOpen(ctx, out.Fh, how.flags, grown)
}

// askToWrite checks the right to write a file. Where it can, the same request also opens and pins it.
// If not, the result has no File, and the separate requests find out why.
func (fs *fileSystem) askToWrite(ctx context.Context, n *node) (editable, error) {
	at := fs.nodes.LocationOf(n)
	if !fs.config.Writeback && at.Attached && !at.InSnapshot() && !fs.orphans.has(n) {
		granted, err := fs.session.openToEdit(ctx, at)
		if granted.File != nil || unanswered(err) || err != nil && ctx.Err() != nil {
			return granted, err
		}
	}
	return editable{}, fs.mayWrite(ctx, n)
}

// completeOpen truncates the file of a new handle, or brings the kernel up to date. The handle ends if that fails.
// The caller must not hold the file's lock.
func (fs *fileSystem) completeOpen(ctx context.Context, id uint64, flags uint32, grown bool) (err error) {
	h := fs.handles.get(id)
	if flags&syscall.O_TRUNC != 0 {
		err = h.truncateAtOpen(ctx, fs)
	} else {
		fs.dropPages(h.Node)
		if grown && flags&syscall.O_ACCMODE != syscall.O_WRONLY {
			err = fs.raiseSize(ctx, h, h.Opener)
		}
	}
	if err != nil {
		_ = fs.release(ctx, id, h) // it goes on after a timeout
	}
	return err
}

func writes(flags uint32) bool { return flags&(syscall.O_ACCMODE|syscall.O_TRUNC) != 0 }

// openCurrent brings the node of a file up to date for an open. It returns the file as opened in the cluster, or nil
// if no such open was needed. It takes ownership of granted, which is nil or the result of askToWrite. The caller
// calls done once the file is open.
func (fs *fileSystem) openCurrent(ctx context.Context, f *file, granted *client.File, r *retry) (_ *client.File, done func(), _ error) {
	if granted != nil && fs.nodes.Matches(f.Node, granted.Entry()) {
		return granted, func() {}, nil
	}
	closeFile(granted)
	if entry, done := fs.cluster.Open(ctx, fs.nodes.LocationOf(f.Node)); done != nil {
		fs.nodes.Opened(f.Node, entry)
		return nil, done, nil
	}
	opened, err := fs.openAgain(ctx, f, r)
	return opened, func() {}, err
}

// openAgain is fileSystem.current, except in the second try of an open (see retry), whose lookup may have opened the
// file already. The result may then be nil.
func (fs *fileSystem) openAgain(ctx context.Context, f *file, r *retry) (*client.File, error) {
	second := r != nil && r.node == f.Node
	if second && (r.opened != nil || f.State() != openfile.Closed) { // without a lookup it comes through /proc/PID/fd
		opened := r.opened
		r.opened = nil
		return opened, nil
	}
	if second && fs.nodes.LocationOf(f.Node).Attached { // a bind mount or O_PATH means the inode, wherever it is
		return nil, fs.restat(ctx, f.Node)
	}
	return fs.current(ctx, f.Node)
}

// current opens the file of a node, or says ESTALE when its path leads to something else now. An orphan, a deleted
// file that can still be opened, has no path, so its result is nil.
func (fs *fileSystem) current(ctx context.Context, n *node) (opened *client.File, err error) {
	if at := fs.nodes.LocationOf(n); at.Attached {
		if fs.orphans.has(n) {
			return nil, fs.restat(ctx, n)
		}
		if opened, err = fs.openPath(ctx, n, at.Path, false); err != nil {
			return nil, err
		}
	}
	if opened == nil || !fs.nodes.Matches(n, opened.Entry()) {
		closeFile(opened)
		return nil, fs.nodes.Failed(n, syscall.ESTALE)
	}
	return opened, nil
}

// opening is how a program opens a file.
type opening struct {
	by         fuse.Caller
	flags      uint32
	dropsSetID bool // its O_TRUNC must clear the set-user-ID and set-group-ID bits
}

// open makes a handle. It takes ownership of opened, which may be nil. The caller holds the file's lock.
func (fs *fileSystem) open(ctx context.Context, f *file, opened *client.File, how opening, out *fuse.OpenOut) (err error) {
	if err := f.Enter(ctx, opened); err != nil {
		return err
	}
	if writes(how.flags) {
		err = fs.pin(ctx, f) // so that the commit finds it wherever others move it
	}
	if err == nil && writes(how.flags) {
		err = f.Rejoin(ctx)
	}
	if err == nil && how.dropsSetID {
		err = fs.dropSetID(ctx, f, how.by)
	}
	if err != nil {
		f.Leave()
		return err
	}
	// A file that does not fit into the page cache would only push all others out, and is read faster without the copy.
	direct := fs.mapsUncached && f.Size() > fs.config.memory
	if writes(how.flags) {
		direct = fs.writesDirectly(how.flags)
	}
	h := f.newHandle(how.by.Pid, how.flags, direct)
	if out.Fh, out.OpenFlags = fs.handles.add(h), fuse.FOPEN_KEEP_CACHE; h.Direct {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
	return nil
}

// pin pins the file of an open node, if possible. An unpinned file works too, and is only lost sooner when it is
// moved or deleted. So pin fails only if the cluster does not respond, or if the file is gone already.
func (fs *fileSystem) pin(ctx context.Context, f *file) error {
	at := fs.nodes.LocationOf(f.Node)
	if _, held := fs.session.state(at.Inode); held || !at.Attached || at.InSnapshot() {
		return nil
	}
	all, err := fs.session.pin(ctx, at.Ref)
	switch {
	case all: // it is pinned
		return nil
	case err == nil:
		_, err = fs.cluster.Stat(ctx, at) // the file is gone, or the session is full
		return fs.nodes.Failed(f.Node, err)
	case unanswered(err) || ctx.Err() != nil:
		return err
	}
	fs.log.Debug("an open file is not pinned", "error", err)
	return nil
}
