//go:build linux

package mount

import (
	"context"
	"errors"
	"maps"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

const (
	// uncachedSize is the size in bytes from which readers pass the kernel's cache by. Such files are
	// mostly read once; that is faster without a copy, which would also push all others out.
	uncachedSize = 256 << 20
	retryTime    = time.Second // after which the kernel is taken to have given a retry up
	openTries    = 16          // for a name that leads to another file each time it is asked for
)

// retry is an open that was refused with ESTALE because its node was outdated. The kernel then
// looks the name up and opens again, but only once. So that lookup opens the file, and the second
// open takes it without asking: otherwise a file that is replaced often could not be opened.
type retry struct {
	name   string
	node   *node        // that the second open may take
	opened *client.File // nil until the lookup
	since  time.Time
}

// drop may be called on nil.
func (r *retry) drop() {
	if r != nil {
		closeFile(r.opened)
	}
}

// retries are those under way, by thread. The zero value has none.
type retries struct {
	mu       sync.Mutex
	byThread map[uint32]*retry
}

// take returns nil unless the thread is between two tries.
func (s *retries) take(thread uint32) *retry {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.byThread[thread]
	delete(s.byThread, thread)
	return r
}

func (s *retries) expect(thread uint32, r *retry) {
	if thread != 0 { // which stands for all threads that have no number in this namespace
		s.mu.Lock()
		if s.byThread == nil {
			s.byThread = make(map[uint32]*retry)
		}
		r.since, r, s.byThread[thread] = time.Now(), s.byThread[thread], r
		s.mu.Unlock()
	}
	r.drop()
}

// canBegin tells whether the second try of a thread's open would be recognized, and this is not that try.
func (s *retries) canBegin(thread uint32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return thread != 0 && s.byThread[thread] == nil
}

// looksUp tells whether a lookup is that of a retry.
func (s *retries) looksUp(thread uint32, name string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byThread[thread] != nil && s.byThread[thread].name == name
}

// expire forgets those that are older than age.
func (s *retries) expire(age time.Duration) {
	var old []*retry
	s.mu.Lock()
	maps.DeleteFunc(s.byThread, func(_ uint32, r *retry) bool {
		over := time.Since(r.since) >= age
		if over {
			old = append(old, r)
		}
		return over
	})
	s.mu.Unlock()
	for _, r := range old {
		r.drop()
	}
}

// openPath opens what is at a path for as long as the mount lasts, but waits only until ctx ends.
// It returns neither a file nor an error when something else is there, or nothing.
//
// Of a long layout it takes only the start if it can pin the file. The rest is then found by the
// inode, also after the file is replaced or deleted.
func (fs *fileSystem) openPath(ctx context.Context, n *node, path string) (*client.File, error) {
	if err := fs.cluster.Flush(ctx); err != nil {
		return nil, err
	}
	life, cancel := context.WithCancel(context.WithoutCancel(fs.ctx))
	stop := context.AfterFunc(ctx, cancel)
	var options client.OpenOptions
	if fs.nodes.Shared() && inodes.SnapshotOf(path) == "" && fs.session.current() != 0 {
		options.Range = func(entry client.Entry) client.Range {
			if at := fs.nodes.PlaceOf(n); at.Inode == entry.Inode && fs.session.hold(ctx, at.Ref) {
				return client.Range{}
			}
			return client.Range{Length: entry.Size}
		}
	}
	opened, err := fs.c.OpenWith(life, path, options)
	if !stop() && err == nil {
		closeFile(opened)
		return nil, ctx.Err()
	}
	switch {
	case err == nil && opened.Entry().Path == path: // else a link was followed
		return opened, nil
	case err == nil || missing(err) || errors.Is(err, client.ErrIsDirectory) || errors.Is(err, client.ErrInvalid):
		closeFile(opened)
		return nil, nil
	}
	return nil, err
}

// lookupToOpen is the lookup of a retry.
func (fs *fileSystem) lookupToOpen(ctx context.Context, thread uint32, at name) (*node, time.Time, error) {
	for range openTries {
		n, asked, err := fs.lookup(ctx, at)
		if err != nil {
			return nil, asked, err
		}
		info := fs.nodes.Info(n)
		if inodes.TypeOf(info.Entry) != syscall.S_IFREG {
			return n, asked, nil
		}
		opened, err := fs.openPath(ctx, n, info.Path)
		if opened != nil && !fs.nodes.Matches(n, opened.Entry()) { // it was replaced again; this one will do
			fs.nodes.Forget(n.ID, 1)
			n = fs.nodes.Learn(at, inodes.Plain(opened.Entry()), time.Now())
		}
		if opened != nil {
			fs.retries.expect(thread, &retry{name: at.Name, node: n, opened: opened})
			return n, asked, nil
		}
		if fs.nodes.Forget(n.ID, 1); err != nil {
			return nil, asked, err
		}
	}
	return nil, time.Time{}, syscall.ESTALE
}

// Open implements fuse.RawFileSystem. It asks the cluster, unless a delegation covers the file: that is close-to-open.
func (fs *fileSystem) Open(interrupted <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		f := fs.nodes.FileOf(fs.nodes.Get(in.NodeId))
		if fs.nodes.HasOutdatedName(f.node) && fs.retries.canBegin(in.Pid) { // the name may be another file's by now
			fs.retries.expect(in.Pid, &retry{node: f.node, name: fs.nodes.LastName(f.node)})
			return fs.nodes.Failed(f.node, syscall.ESTALE)
		}
		var granted editable
		if writes(in.Flags) {
			inode := fs.nodes.Info(f.node).Inode
			err := fs.session.use(ctx, inode) // so that its pin lasts until it has a draft
			if err != nil {
				return err
			}
			defer fs.session.done(inode)
			if granted, err = fs.askToWrite(ctx, f.node); err != nil {
				return err
			}
		}
		if err := f.take(ctx); err != nil {
			closeFile(granted.File)
			return err
		}
		opened, done, err := fs.openCurrent(ctx, f, granted.File, in.Pid)
		if err == nil {
			err = fs.open(ctx, f, opened, opening{in.Caller, in.Flags, in.Mode&fuse.OPEN_KILL_SUIDGID != 0}, out)
		}
		if err == nil {
			fs.noteRoom(fs.nodes.Info(f.node).Path, granted.Room, leastCharge(f, 0))
		}
		done()
		if err == nil && fs.nodes.TakeResized(f.node) {
			fs.tellSize(f)
		}
		grown := f.sizeUntold()
		f.give()
		if err == nil {
			err = fs.completeOpen(ctx, out.Fh, in.Flags, grown)
		}
		if err == syscall.ESTALE {
			fs.retries.expect(in.Pid, &retry{node: f.node, name: fs.nodes.LastName(f.node)})
		}
		return err
	})
}

// askToWrite checks the right to write a file. Where it can, the same request also opens and pins it.
// If not, the result has no File, and the separate requests find out why.
func (fs *fileSystem) askToWrite(ctx context.Context, n *node) (editable, error) {
	at := fs.nodes.PlaceOf(n)
	if fs.nodes.Shared() && !fs.config.Delegations && at.Attached && !at.InSnapshot() && !fs.orphans.has(n) {
		granted, err := fs.session.openToEdit(ctx, at)
		if granted.File != nil || unanswered(err) || err != nil && ctx.Err() != nil {
			return granted, err
		}
	}
	return editable{}, fs.mayWrite(ctx, n)
}

// completeOpen truncates the file of a new handle, or brings the kernel up to date. The handle ends if that
// fails. The caller has no turn.
func (fs *fileSystem) completeOpen(ctx context.Context, id uint64, flags uint32, grown bool) (err error) {
	h := fs.handles.get(id)
	if flags&syscall.O_TRUNC != 0 { // the kernel drops the pages itself, and would hold their writes back
		err = fs.inTurn(ctx, h.file, func() error {
			h.emptied = !fs.nodes.Shared()
			return fs.truncateOpen(ctx, h, 0)
		})
	} else {
		fs.dropPages(h.node)
		if grown && flags&syscall.O_ACCMODE != syscall.O_WRONLY {
			err = fs.raiseSize(ctx, h, h.opener)
		}
	}
	if err != nil {
		_ = fs.release(ctx, id, h) // it goes on after a timeout
	}
	return err
}

func writes(flags uint32) bool { return flags&(syscall.O_ACCMODE|syscall.O_TRUNC) != 0 }

// openCurrent brings the node of a file up to date. Its result is nil if that has not taken an open in the cluster.
// It takes over granted, which is nil or the result of askToWrite. The caller calls done once the file is open.
func (fs *fileSystem) openCurrent(ctx context.Context, f *file, granted *client.File, thread uint32) (_ *client.File, done func(), _ error) {
	if granted != nil && fs.nodes.Matches(f.node, granted.Entry()) {
		fs.retries.take(thread).drop()
		return granted, func() {}, nil
	}
	closeFile(granted)
	if entry, done := fs.cluster.Open(ctx, fs.nodes.PlaceOf(f.node)); done != nil {
		fs.retries.take(thread).drop()
		fs.nodes.Opened(f.node, entry)
		return nil, done, nil
	}
	opened, err := fs.openAgain(ctx, f, thread)
	return opened, func() {}, err
}

// openAgain is current, unless a retry has opened the file already. The result may then be nil.
func (fs *fileSystem) openAgain(ctx context.Context, f *file, thread uint32) (*client.File, error) {
	r := fs.retries.take(thread)
	second := r != nil && r.node == f.node && time.Since(r.since) < retryTime
	if second && (r.opened != nil || f.opens > 0) { // without a lookup it comes through /proc/PID/fd
		return r.opened, nil
	}
	r.drop()
	if second && fs.nodes.Shared() && fs.nodes.PlaceOf(f.node).Attached { // a bind mount or O_PATH means the inode, wherever it is
		return nil, fs.restat(ctx, f.node)
	}
	return fs.current(ctx, f.node)
}

// current opens the file of a node, or says ESTALE when its path leads to something else now.
// An orphan has no path, so its result is nil.
func (fs *fileSystem) current(ctx context.Context, n *node) (opened *client.File, err error) {
	defer fs.files.holdPaths()()
	if at := fs.nodes.PlaceOf(n); at.Attached {
		if fs.orphans.has(n) {
			return nil, fs.restat(ctx, n)
		}
		if opened, err = fs.openPath(ctx, n, at.Path); err != nil {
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
	dropsSetID bool // its O_TRUNC does
}

// open makes a handle. It takes over opened, which may be nil. The caller has the turn.
func (fs *fileSystem) open(ctx context.Context, f *file, opened *client.File, how opening, out *fuse.OpenOut) (err error) {
	if err := fs.enter(ctx, f, opened); err != nil {
		return err
	}
	if writes(how.flags) {
		err = fs.pin(ctx, f) // so that the commit finds it wherever others move it
	}
	if err == nil && how.dropsSetID {
		err = fs.dropSetID(ctx, f, how.by)
	}
	if err != nil {
		fs.exit(f)
		return err
	}
	direct := fs.mapsUncached && f.draft.Size() >= uncachedSize
	if writes(how.flags) {
		f.draft.BeginSave()
		// The kernel would put an append at the end that it knows, and split it at a page.
		direct = fs.nodes.Shared() && how.flags&syscall.O_APPEND != 0
	}
	h := f.newHandle(how.by.Pid, how.flags, direct)
	fs.resetReader(h)
	if out.Fh, out.OpenFlags = fs.handles.add(h), fuse.FOPEN_KEEP_CACHE; h.direct {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
	return nil
}

// pin keeps the file of an open node, if that can be done. Without a pin it is only lost sooner
// when it is moved or deleted, so the only errors are that the cluster does not respond, and that
// the file is gone already.
func (fs *fileSystem) pin(ctx context.Context, f *file) error {
	defer fs.files.holdPaths()()
	at := fs.nodes.PlaceOf(f.node)
	if _, held := fs.session.state(at.Inode); held || !at.Attached || at.InSnapshot() {
		return nil
	}
	return fs.files.pin(ctx, f, at)
}

// withoutPin returns what the caller is told of the error, which may be nil, of a request for a pin.
func (fs *fileSystem) withoutPin(ctx context.Context, err error) error {
	if err != nil && !unanswered(err) && ctx.Err() == nil {
		fs.log.Debug("an open file is not pinned", "error", err)
		return nil
	}
	return err
}

// Create implements fuse.RawFileSystem. The file appears at once, empty, so that O_EXCL holds
// among all clients. Under a write delegation, that is before anybody else can look.
func (fs *fileSystem) Create(interrupted <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	fs.retries.take(in.Pid).drop()
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		err := fs.create(ctx, in, name, out)
		if errors.Is(err, client.ErrForbidden) && fs.nodes.Shared() && canUpload(in.Flags) {
			return syscall.EACCES // the uploader tries next, and logs its own refusal
		}
		if errors.Is(err, client.ErrExists) && in.Flags&syscall.O_EXCL == 0 { // somebody else was faster
			fs.retries.expect(in.Pid, &retry{name: name})
			return syscall.ESTALE
		}
		return err
	})
}

// Tmpfile implements fuse.RawFileSystem.
func (fs *fileSystem) Tmpfile(interrupted <-chan struct{}, in *fuse.CreateIn, out *fuse.CreateOut) fuse.Status {
	if fs.session.current() == 0 {
		return fuse.ENOTSUP
	}
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error { return fs.create(ctx, in, "", out) })
}

func (fs *fileSystem) create(ctx context.Context, in *fuse.CreateIn, name string, out *fuse.CreateOut) error {
	n, err := fs.add(ctx, &in.InHeader, name, newNode{mode: syscall.S_IFREG | in.Mode, umask: in.Umask, pinned: fs.nodes.Shared()}, &out.EntryOut)
	if err != nil {
		return err
	}
	f := fs.nodes.FileOf(n)
	flags := in.Flags &^ syscall.O_TRUNC // whatever it holds already was written after this open
	if err = f.take(ctx); err == nil {
		err = fs.open(ctx, f, nil, opening{by: in.Caller, flags: flags}, &out.OpenOut)
		f.made = err == nil && fs.nodes.Shared() && out.Size == 0
		if err == nil {
			h := fs.handles.get(out.Fh)
			h.noteSave()
			h.wrote = fs.config.Writeback // its name may be queued
		}
		f.give()
	}
	if err != nil {
		fs.nodes.Forget(n.ID, 1) // the kernel will not hear of it
	}
	return err
}
