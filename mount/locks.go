//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/outage"
)

const (
	lockPoll = 250 * time.Millisecond // how long a wait for a lock takes to notice a signal
	// closeGrace is how long a request that must not block waits all the same. The kernel reports the
	// close that ends a lock of flock or F_OFD_SETLK only after that close has returned.
	closeGrace = 50 * time.Millisecond
	closePoll  = time.Millisecond
	// recentClose is for how long after a close that report may still be on its way, on a machine that is overloaded.
	recentClose = time.Second
)

var errLocksLost = dfs.Errorf(dfs.Conflict, "the locks of the file were lost while the mount was silent, or its session was released")

// lockHolder is a process for fcntl(2), and an open file for flock(2) and for F_OFD_SETLK.
type lockHolder struct {
	owner uint64
	flock bool
}

// holding is what a holder has on a file. It may have more: a request that timed out may have been granted.
type holding struct {
	through   *handle           // it has asked last
	exclusive bool              // what it has asked for last
	granted   []byteRange       // disjoint; the program relies on these, or its uncommitted changes do
	deferred  []client.FileLock // unlocks that wait for the end of a refusal, in order
}

type byteRange struct{ first, last int64 }

// apply notes a lock or an unlock that the cluster has confirmed.
func (h *holding) apply(l client.FileLock) {
	var ranges []byteRange
	for _, r := range h.granted {
		if r.first < l.Start {
			ranges = append(ranges, byteRange{r.first, min(r.last, l.Start-1)})
		}
		if r.last > l.End {
			ranges = append(ranges, byteRange{max(r.first, l.End+1), r.last})
		}
	}
	if l.Kind != client.LockNone {
		ranges = append(ranges, byteRange{l.Start, l.End})
	}
	h.granted = ranges
}

var lockKinds = map[uint32]string{syscall.F_RDLCK: client.LockShared, syscall.F_WRLCK: client.LockExclusive, syscall.F_UNLCK: client.LockNone}

func lockOf(in *fuse.LkIn) client.FileLock {
	return client.FileLock{
		Owner: in.Owner, Kind: lockKinds[in.Lk.Typ], Flock: in.LkFlags&fuse.FUSE_LK_FLOCK != 0, PID: in.Lk.Pid,
		Start: int64(min(in.Lk.Start, client.LockToEnd)), End: int64(min(in.Lk.End, client.LockToEnd)),
	}
}

func holderOf(l client.FileLock) lockHolder { return lockHolder{l.Owner, l.Flock} }

func (holder lockHolder) unlock() client.FileLock {
	return client.FileLock{Owner: holder.owner, Flock: holder.flock, Kind: client.LockNone, End: client.LockToEnd}
}

// GetLk implements fuse.RawFileSystem. A process on another machine has the ID 0.
func (fs *fileSystem) GetLk(_ <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		at, wanted := fs.nodes.PlaceOf(fs.nodes.Get(in.NodeId)), lockOf(in)
		if out.Lk = (fuse.FileLock{Typ: syscall.F_UNLCK}); at.InSnapshot() {
			return nil
		}
		if err := fs.awaitCloses(ctx, fs.nodes.FileOf(fs.nodes.Get(in.NodeId)), wanted); err != nil {
			return err
		}
		if err := fs.cluster.Flush(ctx); err != nil {
			return err
		}
		if err := fs.awaitDoubts(ctx, at.Ref, wanted); err != nil {
			return err
		}
		wanted.Session = fs.session.current()
		other, err := fs.c.Inodes().TestLock(ctx, at.Ref, wanted)
		if other.Kind != client.LockNone && other.Session != wanted.Session {
			time.Sleep(closeGrace)
			other, err = fs.c.Inodes().TestLock(ctx, at.Ref, wanted)
		}
		if err != nil || other.Kind == client.LockNone {
			return err
		}
		if out.Lk = (fuse.FileLock{Typ: syscall.F_WRLCK, Start: uint64(other.Start), End: uint64(other.End)}); other.Kind == client.LockShared {
			out.Lk.Typ = syscall.F_RDLCK
		}
		if other.Session == wanted.Session {
			out.Lk.Pid = other.PID
		}
		return nil
	})
}

// SetLk implements fuse.RawFileSystem.
func (fs *fileSystem) SetLk(interrupted <-chan struct{}, in *fuse.LkIn) fuse.Status {
	return fs.setLock(interrupted, in, false)
}

// SetLkw implements fuse.RawFileSystem. Any signal ends the wait, as on a local disk: the kernel
// then restarts the call, or returns EINTR.
func (fs *fileSystem) SetLkw(interrupted <-chan struct{}, in *fuse.LkIn) fuse.Status {
	return fs.setLock(interrupted, in, true)
}

func (fs *fileSystem) setLock(interrupted <-chan struct{}, in *fuse.LkIn, blocks bool) fuse.Status {
	h, wanted := fs.handles.get(in.Fh), lockOf(in)
	if h == nil {
		return fuse.EBADF
	}
	if at := fs.nodes.PlaceOf(h.node); at.InSnapshot() { // nobody writes there
		return fuse.OK
	}
	if wanted.Kind == client.LockNone {
		return fs.serve(&in.InHeader, func(ctx context.Context) error {
			if h.fence.Load() != 0 && fs.mayBeMapped(h.file, in.Pid) {
				if err := fs.collectMapped(ctx, h.file); err != nil {
					return err
				}
			}
			return fs.eventually(ctx, h.file, func() error { return fs.unlock(h.file, wanted) })
		})
	}
	wait := lockPoll
	var holds, contended bool
	status := fs.serve(&in.InHeader, func(ctx context.Context) (err error) {
		holds, contended, err = fs.beforeLock(ctx, h, wanted, in.Pid)
		if err != nil || blocks {
			return err
		}
		wait = closeGrace
		if contended && !wanted.Flock { // databases probe the locks of their other processes all the time
			wait = 0
		}
		if err := fs.awaitDoubts(ctx, fs.nodes.PlaceOf(h.node).Ref, wanted); err != nil {
			return err
		}
		return fs.awaitCloses(ctx, h.file, wanted)
	})
	if !status.Ok() {
		return status
	}
	for { // each try has its own timeout
		status = fs.serve(&in.InHeader, func(ctx context.Context) error {
			err := fs.lock(ctx, h, wanted, wait)
			if err != nil || holds && !blocks { // a database takes several locks for one transaction
				return err
			}
			return fs.catchUpWithLock(ctx)
		})
		if status != fuse.EAGAIN || !blocks {
			return status
		}
		if isClosed(interrupted) {
			return fuse.EINTR
		}
	}
}

// beforeLock stores what a new lock must not overtake. It tells whether its holder has locks on the file,
// and whether others on this mount have.
func (fs *fileSystem) beforeLock(ctx context.Context, h *handle, wanted client.FileLock, thread uint32) (holds, contended bool, _ error) {
	if err := fs.cluster.Drain(ctx); err != nil {
		return false, false, err
	}
	if err := h.take(ctx); err != nil {
		return false, false, err
	}
	holds = h.holders[holderOf(wanted)] != nil
	contended = len(h.holders) > 1 || len(h.holders) == 1 && !holds
	h.give()
	mayDowngrade := holds && wanted.Kind == client.LockShared
	if mayDowngrade && fs.mayBeMapped(h.file, thread) {
		if err := fs.collectMapped(ctx, h.file); err != nil {
			return false, false, err
		}
	}
	return holds, contended, fs.inTurn(ctx, h.file, func() error {
		if err := h.check(); err != nil {
			return err
		}
		return fs.prepareLock(h.file, wanted)
	})
}

// awaitCloses waits until the locks are gone whose handles on this mount may just have had their last close.
func (fs *fileSystem) awaitCloses(ctx context.Context, f *file, wanted client.FileLock) error {
	// The time is counted in polls, so that a pause of the process does not use it up.
	for waited := time.Duration(0); ; waited += closePoll {
		if err := f.take(ctx); err != nil {
			return err
		}
		closing := false
		for holder, held := range f.holders {
			closing = closing || holder != holderOf(wanted) && time.Since(held.through.flushed) < recentClose
		}
		f.give()
		if !closing || waited >= closeGrace {
			return nil
		}
		time.Sleep(closePoll)
	}
}

// prepareLock commits before an exclusive lock may become a shared one. As on Linux, a flock is
// dropped before it is made exclusive: otherwise two that do so would wait for each other.
func (fs *fileSystem) prepareLock(f *file, wanted client.FileLock) error {
	holder := holderOf(wanted)
	if err := fs.sendDeferred(f, holder); err != nil { // they would take the new lock away
		return err
	}
	switch {
	case f.holders[holder] == nil:
	case wanted.Kind == client.LockShared:
		return fs.commit(f)
	case holder.flock && !f.holders[holder].exclusive:
		if err := fs.unlock(f, holder.unlock()); err != nil {
			return err
		}
		return fs.sendDeferred(f, holder)
	}
	return fs.follow(f)
}

// lock asks for a lock once. When it returns, the kernel has nothing that is older than the lock.
func (fs *fileSystem) lock(ctx context.Context, h *handle, wanted client.FileLock, wait time.Duration) error {
	at, asked := fs.nodes.PlaceOf(h.node), time.Now()
	var outcome client.Touched
	err := fs.session.with(ctx, func(token uint64) (err error) {
		if wanted.Session = token; token == 0 {
			return syscall.ENOLCK
		}
		if err := fs.acknowledgeLoss(ctx, h, at.Inode); err != nil {
			return err
		}
		outcome, err = fs.c.Inodes().Lock(ctx, at.Ref, wanted, wait)
		return err
	})
	switch {
	case errors.Is(err, client.ErrLocked):
		return syscall.EAGAIN
	case errors.Is(err, client.ErrTooLarge):
		return syscall.ENOLCK
	case err != nil && !unanswered(err) && ctx.Err() == nil:
		return err
	}
	// Also a lock that may have been granted ends with the close.
	fs.session.note(wanted.Session, at.Inode, err == nil)
	fs.nodes.Touched(outcome, asked)
	if err == nil && len(outcome.Inodes) == 0 {
		err = fs.restat(ctx, h.node)
	}
	granted := err == nil
	var grown bool
	noted := fs.eventually(ctx, h.file, func() error {
		if h.draft == nil { // closed after an interrupt; the lock ends with the pin
			return syscall.EBADF
		}
		failure := fs.checkLocks(h.file)
		if len(h.holders) == 0 {
			h.lockedIn = at.Dir
			h.lossesBeforeLock = fs.losses.queuedIn(at.Dir)
		}
		h.hold(wanted, granted)
		if h.released {
			return fs.unlock(h.file, holderOf(wanted).unlock())
		}
		failure = cmp.Or(failure, fs.follow(h.file))
		grown = h.sizeUntold()
		return failure
	})
	fs.dropPages(h.node)
	fs.dropAttributes(h.node.ID)
	if err = cmp.Or(err, noted); err != nil || !grown {
		return err
	}
	return fs.raiseSize(ctx, h, wanted.PID)
}

// hold notes a lock. From now on the cluster refuses the file's commits once the lock is lost.
func (h *handle) hold(l client.FileLock, granted bool) {
	if h.holders == nil {
		h.holders = make(map[lockHolder]*holding)
	}
	held := cmp.Or(h.holders[holderOf(l)], new(holding))
	held.through = h
	held.exclusive = l.Kind == client.LockExclusive
	if granted {
		held.apply(l)
	}
	h.holders[holderOf(l)] = held
	h.setFence(l.Session)
}

func (f *file) setFence(session uint64) {
	f.fence.Store(session)
	f.draft.Fence(session)
}

// locksLost tells whether the locks of a file are known to have been revoked, or to have ended with their session.
func (fs *fileSystem) locksLost(f *file) bool {
	fence := f.fence.Load()
	return fence != 0 && (fence != fs.session.current() || fs.session.isRevoked(fs.nodes.Info(f.node).Inode))
}

// acknowledgeLoss comes before a new lock, which must not hide the loss of an earlier one. The caller has no turn.
func (fs *fileSystem) acknowledgeLoss(ctx context.Context, h *handle, inode uint64) error {
	if !fs.locksLost(h.file) && !fs.session.isRevoked(inode) {
		return nil
	}
	if err := fs.inTurn(ctx, h.file, func() error { return fs.usable(h) }); err != nil {
		return err
	}
	return fs.session.acknowledge(ctx, inode)
}

// checkLocks fails a file for all its handles if it has lost a lock that a program relies on. The caller has
// the turn, as for all that follow.
func (fs *fileSystem) checkLocks(f *file) error {
	if f.failure != nil || !fs.locksLost(f) {
		return nil
	}
	for _, held := range f.holders {
		if len(held.granted) > 0 {
			fs.log.Warn("a file has lost its locks, and must be opened again", "path", fs.nodes.Info(f.node).Path, "error", errLocksLost)
			return fs.fail(f, errLocksLost)
		}
	}
	clear(f.holders)
	f.setFence(0)
	return nil
}

// unlock commits, and then releases a range, also if the changes were lost. It outlasts an outage. After a refusal
// it succeeds, and the cluster keeps the range locked until retryRefused has sent it: SQLite would take an error
// to mean that it still has the lock, and never ask for it again.
func (fs *fileSystem) unlock(f *file, l client.FileLock) error {
	held := f.holders[holderOf(l)]
	if held == nil {
		return nil
	}
	l.PID = 0
	if !slices.Contains(held.deferred, l) {
		held.deferred = append(held.deferred, l)
	}
	err := fs.sendDeferred(f, holderOf(l))
	if f.failure == nil && (f.keeps() || outage.IsRefusal(err) && len(held.deferred) > 0) {
		return nil
	}
	return err
}

// sendDeferred commits, and then sends the unlocks of a holder. Those that a refusal holds up stay for the next try.
func (fs *fileSystem) sendDeferred(f *file, holder lockHolder) error {
	held := f.holders[holder]
	if held == nil || len(held.deferred) == 0 {
		return nil
	}
	lost := fs.commit(f)
	if f.keeps() {
		return lost
	}
	lost = cmp.Or(lost, fs.cluster.Drain(fs.ctx))
	if lost == nil && fs.losses.queuedIn(f.lockedIn) != f.lossesBeforeLock { // SQLite commits by unlinking the journal beside it
		lost = syscall.EIO
	}
	for len(held.deferred) > 0 {
		l := held.deferred[0]
		if err := fs.sendUnlock(f, l); err != nil {
			f.refusal.postpone(0)
			return cmp.Or(lost, err)
		}
		held.deferred = held.deferred[1:]
		held.apply(l)
		if l.Start == 0 && l.End == client.LockToEnd {
			delete(f.holders, holder)
			held.deferred = nil
		}
	}
	if len(f.holders) == 0 {
		f.setFence(0)
	}
	return cmp.Or(lost, f.failure)
}

// sendUnlock returns nil once the range is free, also if that is because the locks are lost.
func (fs *fileSystem) sendUnlock(f *file, l client.FileLock) error {
	if len(f.holders) == 0 {
		return nil
	}
	l.Session = f.fence.Load()
	_, err := fs.c.Inodes().Lock(fs.persistent(), fs.nodes.PlaceOf(f.node).Ref, l, 0)
	if !errors.Is(err, client.ErrConflict) {
		return err
	}
	fs.session.renew(fs.persistent())
	_ = fs.checkLocks(f) // unlock reports the failure of the file
	return nil
}

// unlockAll releases all locks of the holders that match.
func (fs *fileSystem) unlockAll(f *file, match func(lockHolder, *handle) bool) (err error) {
	for holder, held := range f.holders {
		if match(holder, held.through) {
			err = cmp.Or(err, fs.unlock(f, holder.unlock()))
		}
	}
	return err
}
