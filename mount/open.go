//go:build linux

package mount

import (
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
)

// uncachedSize is the size in bytes from which readers pass the kernel's cache by. Such files are
// mostly read once; that is faster without a copy, which would also push all others out.
const uncachedSize = 256 << 20

// handle is a file that a program has opened.
type handle struct {
	node    *node
	opener  uint32 // the thread
	wrote   bool   // something through it is not committed
	emptied bool   // and that is only its O_TRUNC
}

// retry is an open that was refused with ESTALE because its node was outdated. The kernel then
// looks the name up and opens again, but only once. So that lookup opens the file, and the second
// open takes it without asking: otherwise a file that changes often could not be opened.
type retry struct {
	name  string
	node  *node        // that the second open may take
	file  *client.File // nil until the lookup
	since time.Time
}

// drop may be called on nil.
func (r *retry) drop() {
	if r != nil {
		closeFile(r.file)
	}
}

func closeFile(file *client.File) {
	if file != nil {
		_ = file.Close() // only read from
	}
}

// takeRetry returns nil unless the thread is between two tries.
func (fs *fileSystem) takeRetry(thread uint32) *retry {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	r := fs.retries[thread]
	delete(fs.retries, thread)
	return r
}

func (fs *fileSystem) expectRetry(thread uint32, r *retry) {
	if thread != 0 { // which stands for all threads that have no number in this namespace
		fs.locked(func() { r.since, r, fs.retries[thread] = time.Now(), fs.retries[thread], r })
	}
	r.drop()
}

// lookupToOpen is the lookup of a retry. The caller holds moving.
func (fs *fileSystem) lookupToOpen(thread uint32, dir *node, name, path string, out *fuse.EntryOut) error {
	const tries = 16 // for a name that is a file and something else by turns
	for range tries {
		asked := time.Now()
		file, err := fs.c.Open(fs.ctx, path)
		if err == nil && file.Entry().Path == path { // else a link was followed
			fs.expectRetry(thread, &retry{name: name, node: fs.learn(dir, name, file.Entry(), asked, out), file: file})
			return nil
		}
		if closeFile(file); unanswered(err) {
			return err
		}
		n, err := fs.lookup(dir, name, path, out)
		if err != nil || out.Mode&syscall.S_IFMT != syscall.S_IFREG {
			return err
		}
		fs.Forget(n.id, 1)
	}
	return syscall.ESTALE
}

// Open implements fuse.RawFileSystem. It always asks the cluster: that is close-to-open.
func (fs *fileSystem) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	n := fs.node(in.NodeId)
	if writes(in.Flags) {
		if err := fs.mayWrite(fs.entry(n).Path); err != nil {
			return fs.status(err)
		}
	}
	r := fs.takeRetry(in.Pid)
	second := r != nil && r.node == n && time.Since(r.since) < retryTime
	n.using.Lock()
	defer n.using.Unlock()
	if second && (r.file != nil || n.opens > 0) { // without a lookup it comes through /proc/PID/fd
		return fs.status(fs.open(n, r.file, in.Pid, in.Flags, out))
	}
	r.drop()
	file, err := fs.current(n)
	if errors.Is(err, syscall.ESTALE) {
		r = &retry{node: n}
		fs.locked(func() { r.name = n.name })
		fs.expectRetry(in.Pid, r)
	}
	if err != nil {
		return fs.status(err)
	}
	return fs.status(fs.open(n, file, in.Pid, in.Flags, out))
}

func writes(flags uint32) bool { return flags&(syscall.O_ACCMODE|syscall.O_TRUNC) != 0 }

// current opens the file of a node, or says ESTALE when the name stands for something else now.
func (fs *fileSystem) current(n *node) (file *client.File, err error) {
	err = fs.at(n, "", func(path string) (err error) {
		file, err = fs.c.Open(fs.ctx, path)
		if err != nil && !missing(err) && !errors.Is(err, client.ErrIsDirectory) && !errors.Is(err, client.ErrInvalid) {
			return err
		}
		fs.mu.Lock()
		defer fs.mu.Unlock()
		if err != nil || n.outdatedBy(file.Entry()) {
			n.detach()
			return syscall.ESTALE
		}
		return nil
	})
	if err != nil {
		closeFile(file)
		return nil, err
	}
	return file, nil
}

// open makes a handle. The caller holds n.using.
func (fs *fileSystem) open(n *node, file *client.File, thread, flags uint32, out *fuse.OpenOut) (err error) {
	if err := fs.enter(n, file); err != nil {
		return err
	}
	h := &handle{node: n, opener: thread}
	if writes(flags) {
		err = fs.pin(n) // so that the commit finds it wherever others move it
	}
	if err == nil && flags&syscall.O_TRUNC != 0 {
		err = fs.truncate(n, 0)
		h.wrote, h.emptied = true, true
	}
	if err != nil {
		fs.exit(n)
		return err
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.lastID++
	fs.handles[fs.lastID], out.Fh, out.OpenFlags = h, fs.lastID, fuse.FOPEN_KEEP_CACHE
	if fs.mapsUncached && !writes(flags) && n.entry.Size >= uncachedSize {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
	return nil
}

// enter gives the node a draft until exit. It takes over file, which may be nil. The caller holds
// n.using.
func (fs *fileSystem) enter(n *node, file *client.File) (err error) {
	entry := fs.entry(n)
	if file != nil && (n.opens > 0 || file.Entry().Version != entry.Version) {
		closeFile(file)
		file = nil
	}
	if n.opens == 0 {
		if n.draft, err = fs.c.Edit(fs.ctx, entry, file, fs.scratch); err != nil {
			closeFile(file)
			return err
		}
	}
	n.opens++
	return nil
}

func (fs *fileSystem) exit(n *node) {
	if n.opens--; n.opens > 0 {
		return
	}
	if n.draft.Changed() { // the kernel has cached what no version has
		fs.locked(n.detach)
	}
	n.draft.Close()
	n.draft, n.pinning = nil, 0
}

// Create implements fuse.RawFileSystem. The file appears at once, empty, so that O_EXCL holds
// among all clients.
func (fs *fileSystem) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	fs.takeRetry(in.Pid).drop()
	n, err := fs.makeFile(&in.InHeader, name, in.Mode, &out.EntryOut)
	if errors.Is(err, client.ErrExists) && in.Flags&syscall.O_EXCL == 0 { // somebody else was faster
		fs.expectRetry(in.Pid, &retry{name: name})
		err = syscall.ESTALE
	}
	if err != nil {
		return fs.status(err)
	}
	n.using.Lock()
	defer n.using.Unlock()
	flags := in.Flags
	if out.Size == 0 { // else somebody has written to it already
		flags &^= syscall.O_TRUNC
	}
	if err = fs.open(n, nil, in.Pid, flags, &out.OpenOut); err != nil {
		fs.Forget(n.id, 1) // the kernel will not hear of it
	}
	return fs.status(err)
}

// Release implements fuse.RawFileSystem. What is left to commit was written through a mapping
// after the close, and nobody can be told of a failure.
func (fs *fileSystem) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	_ = fs.use(in.Fh, func(h *handle) error { // has logged it
		defer fs.exit(h.node)
		fs.locked(func() { delete(fs.handles, in.Fh) })
		return fs.flush(h)
	})
}
