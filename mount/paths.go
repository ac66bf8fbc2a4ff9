//go:build linux

package mount

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// The kernel caches the names of directories, and Lookup answers other names from the node table. So a system call may
// reach a node by an outdated path. Yet the mount cannot refuse every such call: a request does not tell its path, and
// a path that begins at a working directory must go on working wherever that directory is moved. So a call that opens
// or changes something has two tries:
//
//  1. The first checks the path from the root of the mount, and says ESTALE if that leads elsewhere.
//  2. The kernel then resolves the path of the call again, without any cache. The second try checks nothing.
//
// The path check cannot see a symbolic link that the call has passed through. So the lookup of a link always asks
// the cluster, or a delegation. A call that the kernel does not repeat is treated as a second try.

// try is the first or the second try of a system call. The zero value checks nothing, like a second try.
type try struct {
	trail    // what the thread's lookups have found; see retries.go
	first    bool
	previous *retry // what the thread's last refused call has left; may be nil
}

// beginTry finds out which try of a thread's call this is; at is the last name of the call's path. It removes the
// thread's trail and retry. The caller must drop try.previous.
func (s *retries) beginTry(thread uint32, at name) try {
	t := try{trail: s.takeTrail(thread), previous: s.take(thread)}
	t.first = !t.previous.repeats(at) && !s.mayRepeat(thread)
	return t
}

// expectedPath returns the path that a first try must check for a node, or nil if there is none to check. It returns
// ESTALE if that path is already known to be outdated.
func (t try) expectedPath(nodes *inodes.Table[file], n *node) (*inodes.Expected, error) {
	switch {
	case !t.first:
		return nil, nil
	case t.node == n: // check the name by which this thread has found it
		return nodes.Expect(t.at, n)
	}
	return nodes.Expect(nodes.LastName(n), n)
}

// checkPath returns ESTALE if a first try has reached a node by another path than the one that the node has now.
func (fs *fileSystem) checkPath(t try, n *node) error {
	expected, err := t.expectedPath(fs.nodes, n)
	moved := expected != nil && expected.Path != fs.nodes.Info(n).Path
	if err != nil || moved {
		return fs.nodes.Failed(n, syscall.ESTALE)
	}
	return nil
}

// serveTry is serve for a request that has two tries; at is the last name of the call's path. If a first try fails
// with ESTALE, serveTry records a retry, by which the second try is recognized.
func (fs *fileSystem) serveTry(in *fuse.InHeader, at name, do func(context.Context, try) error) fuse.Status {
	t := fs.retries.beginTry(in.Pid, at)
	t.previous.drop()
	status := fs.serve(in, func(ctx context.Context) error { return do(ctx, t) })
	if status == fuse.Status(syscall.ESTALE) && t.first {
		fs.retries.put(in.Pid, &retry{name: at.Name, dirs: []*node{at.Dir}})
	}
	return status
}

// Lookup implements fuse.RawFileSystem. That a name is missing is never cached.
func (fs *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, text string, out *fuse.EntryOut) fuse.Status {
	at := name{Dir: fs.nodes.Get(in.NodeId), Name: text}
	r := fs.retries.take(in.Pid) // nil unless the thread is between two tries
	if r.endedBefore(at) {
		r.drop()
		r = nil
	}
	// Answer from the node table, unless the call is being repeated after ESTALE, or a delegation knows the directory.
	repeated := r != nil || fs.retries.trailOf(in.Pid).refused
	if !repeated && !fs.cluster.Knows(fs.nodes.Info(at.Dir).Inode) {
		if n, valid := fs.nodes.Cached(at, fs.pacer.behind.Load()); n != nil {
			fs.answerLookup(in.Pid, at, n, valid, out)
			return fuse.OK
		}
	}
	return fs.serve(in, func(ctx context.Context) (err error) {
		var n *node
		requestedAt := time.Now()
		if r != nil {
			n, err = fs.lookupAgain(ctx, in.Pid, r, at)
		} else {
			n, err = fs.lookupFirst(ctx, in.Pid, at)
		}
		if err == nil {
			fs.answerLookup(in.Pid, at, n, fs.config.AttrTimeout-time.Since(requestedAt), out)
		}
		return err
	})
}

// answerLookup fills in the response to a lookup. Unless the node is a directory, it also records the node in the
// thread's trail, and tells the pacer that the mount is in use.
func (fs *fileSystem) answerLookup(thread uint32, at name, n *node, valid time.Duration, out *fuse.EntryOut) {
	fs.fillEntry(n, valid, out)
	if !out.IsDir() {
		fs.retries.found(thread, at, n)
		fs.pacer.recordUse()
	}
}

// statName asks the cluster what a name stands for.
func (fs *fileSystem) statName(ctx context.Context, at name) (_ inodes.Inode, requestedAt time.Time, _ error) {
	p, err := fs.nodes.LocationIn(at)
	if err != nil {
		return inodes.Inode{}, requestedAt, err
	}
	requestedAt = time.Now()
	info, err := fs.cluster.Stat(ctx, p)
	if missing(err) {
		fs.nodes.Vanished(at, requestedAt)
	}
	return info, requestedAt, fs.failedIn(ctx, at.Dir, err)
}

// lookup asks the cluster for a name, and returns its node, whose lookup count it raises.
func (fs *fileSystem) lookup(ctx context.Context, at name) (*node, error) {
	info, requestedAt, err := fs.statName(ctx, at)
	if err != nil {
		return nil, err
	}
	return fs.nodes.Learn(at, info, requestedAt), nil
}

// lookupFirst is lookup for a first try. It also guards against a rename that succeeds falsely.
//
// Suppose that two machines claim a job by renaming it from todo to taken. The slower one may find the same node under
// the cached name todo and under taken. The kernel lets a rename between two names of one node succeed without a
// request, so both machines would win. lookupFirst therefore returns ESTALE, which restarts the call, if the thread may
// be renaming and may just have found the node under its former name.
func (fs *fileSystem) lookupFirst(ctx context.Context, thread uint32, at name) (*node, error) {
	info, requestedAt, err := fs.statName(ctx, at)
	if err == syscall.ESTALE && fs.missingByPath(ctx, at) {
		return nil, syscall.ENOENT
	}
	if err != nil {
		fs.retries.setRefused(thread, err == syscall.ESTALE)
		return nil, err
	}
	trail := fs.retries.trailOf(thread)
	former, n := fs.nodes.FormerName(at, info)
	untracked := info.IsDir() || thread == 0 // trails record neither directories nor the lookups of thread 0
	foundBefore := n != nil && (untracked || trail.node == n)
	restarts := foundBefore && !trail.refused && mayBeRenaming(thread)
	if !restarts {
		return fs.nodes.Learn(at, info, requestedAt), nil
	}
	if fs.nodes.Child(at) != nil {
		// The kernel ignores an error for a name that it has cached, and looks the name up once more. That next
		// lookup takes the other branch, and restarts the call.
		fs.nodes.Detach(at)
	} else {
		fs.nodes.Detach(former)
		fs.retries.setRefused(thread, true)
	}
	return nil, syscall.ESTALE
}

// missingByPath tells whether a name in a directory that is gone is also missing at that directory's path. The
// lookup then returns ENOENT in place of ESTALE. That matters for mkdir, mknod, symlink and link: the kernel repeats
// them after ESTALE from their own request, but not after ESTALE from the lookup of the new name.
func (fs *fileSystem) missingByPath(ctx context.Context, at name) bool {
	dir, err := fs.requests.Stat(ctx, dfs.Ref{Name: fs.nodes.Info(at.Dir).Path})
	if errors.Is(err, client.ErrNotFound) {
		return at.Dir.ID != inodes.RootID && !isHidden(ctx, fs.c, fs.nodes.Info(at.Dir).Path)
	}
	if err != nil || !dir.IsDir() {
		return false
	}
	_, err = fs.requests.Stat(ctx, dfs.Ref{Dir: dir.Inode, Name: posix.EscapeName(at.Name)})
	return missing(err)
}

// lookupAgain is lookup between the two tries of a call. For the last name of an open, it also opens the file. It puts
// the retry back for the call's next request, or drops the retry if the call ends here.
func (fs *fileSystem) lookupAgain(ctx context.Context, thread uint32, r *retry, at name) (n *node, err error) {
	began := time.Now()
	last := at.Name == r.name
	if last && r.opens {
		closeFile(r.opened)
		n, r.opened, err = fs.lookupToOpen(ctx, at, r.pins)
		r.node = n
	} else {
		n, err = fs.lookup(ctx, at)
	}
	switch {
	case err == nil:
		r.dirs = append(r.dirs, n)
	case last && missing(err): // the call may go on to create it, or look once more and find it
		r.absent = at
	default:
		r.drop()
		return nil, err
	}
	r.since = r.since.Add(time.Since(began)) // the wait for the cluster does not count towards retryTime
	fs.retries.put(thread, r)
	return n, err
}

// catchUpWithLock is called after a lock is granted. It drops the cached names and attributes that the lock's
// previous holder may have changed.
func (fs *fileSystem) catchUpWithLock(ctx context.Context) error {
	if since := fs.watched.Load(); since == 0 { // the mount is not following the cluster's changes
		fs.expireAll()
	} else if _, _, err := fs.takeChanges(ctx, fs.rootInfo().Inode, since, noWait); err != nil {
		fs.expireAll()
	}
	// Verify the directory names that the kernel caches, and that may have changed.
	for _, dir := range fs.nodes.DoubtfulEntries() {
		at := fs.nodes.LastName(dir)
		info, requestedAt, err := fs.statName(ctx, at)
		if unanswered(err) || ctx.Err() != nil {
			return err
		}
		replaced := err == nil && !fs.nodes.Refresh(dir, info, requestedAt)
		if replaced || missing(err) {
			_ = fs.kernel.EntryNotify(at.Dir.ID, at.Name) // it fails if the kernel has forgotten the name already
		}
		fs.dropAttributes(dir.ID)
	}
	return nil
}

// expireAll expires the attributes of all nodes, for a mount that cannot learn what has changed.
func (fs *fileSystem) expireAll() {
	fs.nodes.ExpireAll()
	fs.dropAttributes(inodes.RootID)
	for _, n := range fs.nodes.OpenNodes() {
		fs.dropAttributes(n.ID)
	}
}
