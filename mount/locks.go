//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
)

const (
	lockPoll = 250 * time.Millisecond // how long a wait for a lock takes to notice a signal
	// flockGrace is how long a flock that must not block waits all the same: the kernel reports the
	// close that ends a flock after that close has returned.
	flockGrace = 50 * time.Millisecond
)

// lockHolder is a process for fcntl(2), and an open file for flock(2) and for F_OFD_SETLK.
type lockHolder struct {
	owner uint64
	flock bool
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
func (fs *fileSystem) GetLk(interrupted <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		at, wanted := fs.nodes.placeOf(fs.nodes.get(in.NodeId)), lockOf(in)
		if out.Lk = (fuse.FileLock{Typ: syscall.F_UNLCK}); at.inSnapshot() {
			return nil
		}
		wanted.Session = fs.session.current()
		other, err := fs.c.Inodes().TestLock(ctx, at.Ref, wanted)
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
	if at := fs.nodes.placeOf(h.node); at.inSnapshot() { // nobody writes there
		return fuse.OK
	}
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		if wanted.Kind == client.LockNone {
			if err := fs.inTurn(ctx, h.file, func() error { return fs.unlock(h.file, wanted) }); err != nil {
				return err
			}
			return fs.queue.report()
		}
		if err := cmp.Or(fs.drainAll(ctx), fs.inTurn(ctx, h.file, func() error { return fs.prepareLock(h.file, wanted) })); err != nil {
			return err
		}
		var wait time.Duration
		if blocks {
			wait = lockPoll
		} else if wanted.Flock {
			wait = flockGrace
		}
		for {
			switch err := fs.lock(ctx, h, wanted, wait); {
			case !errors.Is(err, client.ErrLocked):
				return err
			case !blocks:
				return syscall.EAGAIN
			case isClosed(interrupted):
				return syscall.EINTR
			}
		}
	})
}

// prepareLock commits before an exclusive lock may become a shared one. As on Linux, a flock is
// dropped before it is made exclusive: otherwise two that do so would wait for each other.
func (fs *fileSystem) prepareLock(f *file, wanted client.FileLock) error {
	holder := holderOf(wanted)
	switch {
	case f.holders[holder] == nil:
	case wanted.Kind == client.LockShared:
		return fs.commit(f)
	case holder.flock && !f.exclusive[holder]:
		return fs.unlock(f, holder.unlock())
	}
	return fs.follow(f)
}

// lock asks for a lock once. When it returns, the kernel has nothing that is older than the lock.
func (fs *fileSystem) lock(ctx context.Context, h *handle, wanted client.FileLock, wait time.Duration) error {
	at, asked := fs.nodes.placeOf(h.node), time.Now()
	var outcome client.Touched
	err := fs.session.with(ctx, func(token uint64) (err error) {
		if wanted.Session = token; token == 0 {
			return syscall.ENOLCK
		}
		outcome, err = fs.c.Inodes().Lock(ctx, at.Ref, wanted, wait)
		return err
	})
	switch {
	case errors.Is(err, client.ErrTooLarge):
		return syscall.ENOLCK
	case err != nil && !unanswered(err) && ctx.Err() == nil:
		return err
	}
	// Also a lock that may have been granted ends with the close.
	fs.session.note(wanted.Session, at.Inode, err == nil)
	fs.nodes.touched(outcome, asked)
	if err == nil && len(outcome.Inodes) == 0 {
		err = fs.restat(ctx, h.node)
	}
	noted := fs.inTurn(ctx, h.file, func() error {
		if h.draft == nil { // closed after an interrupt; the lock ends with the pin
			return syscall.EBADF
		}
		failure := fs.follow(h.file) // first: it notices locks of an earlier session
		h.hold(wanted)
		return failure
	})
	fs.dropPages(h.node)
	fs.dropAttributes(h.node.id)
	return cmp.Or(err, noted)
}

// hold notes a lock. From now on the cluster refuses the file's commits once its session is over.
func (h *handle) hold(l client.FileLock) {
	if h.holders == nil {
		h.holders, h.exclusive = make(map[lockHolder]*handle), make(map[lockHolder]bool)
	}
	h.holders[holderOf(l)], h.exclusive[holderOf(l)], h.fence = h, l.Kind == client.LockExclusive, l.Session
	h.draft.Fence(l.Session)
}

// unlock commits, and then releases a range, also if the commit has failed. The caller has the turn.
func (fs *fileSystem) unlock(f *file, l client.FileLock) error {
	holder := holderOf(l)
	if f.holders[holder] == nil {
		return nil
	}
	lost := cmp.Or(fs.commit(f), fs.drain(fs.ctx, nil)) // a lost file is not reported here: after a last close nobody listens
	l.Session = f.fence
	_, err := fs.c.Inodes().Lock(fs.ctx, fs.nodes.placeOf(f.node).Ref, l, 0)
	over := errors.Is(err, client.ErrConflict)
	if over {
		err = fs.fail(f, err)
	}
	if over || err == nil && l.Start == 0 && l.End == client.LockToEnd {
		delete(f.exclusive, holder)
		if delete(f.holders, holder); len(f.holders) == 0 {
			f.fence = 0
			f.draft.Fence(0)
		}
	}
	return cmp.Or(lost, err)
}

// unlockAll releases all locks of the holders that match.
func (fs *fileSystem) unlockAll(f *file, match func(lockHolder, *handle) bool) (err error) {
	for holder, through := range f.holders {
		if match(holder, through) {
			err = cmp.Or(err, fs.unlock(f, holder.unlock()))
		}
	}
	return err
}
