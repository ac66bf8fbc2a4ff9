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
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

const (
	lockPoll = 250 * time.Millisecond // how long a wait for a lock takes to notice a signal
	// closeGrace is how long even a non-blocking lock request waits for a conflicting lock to go. The kernel reports
	// the close that ends a lock of flock or F_OFD_SETLK only after that close has returned to its program.
	closeGrace = 50 * time.Millisecond
)

var lockKinds = map[uint32]dfs.LockKind{syscall.F_RDLCK: dfs.LockShared, syscall.F_WRLCK: dfs.LockExclusive, syscall.F_UNLCK: dfs.LockNone}

func lockOf(in *fuse.LkIn) dfs.FileLock {
	return dfs.FileLock{
		Owner: in.Owner, Kind: lockKinds[in.Lk.Typ], Flock: in.LkFlags&fuse.FUSE_LK_FLOCK != 0, PID: in.Lk.Pid,
		Start: int64(min(in.Lk.Start, dfs.MaxOffset)), End: int64(min(in.Lk.End, dfs.MaxOffset)),
	}
}

// GetLk implements fuse.RawFileSystem. It reports the process ID 0 for a lock that is held through another mount.
func (fs *fileSystem) GetLk(_ <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		n := fs.nodes.Get(in.NodeId)
		at, wanted := fs.nodes.LocationOf(n), lockOf(in)
		out.Lk = fuse.FileLock{Typ: syscall.F_UNLCK}
		if at.InSnapshot() { // nothing is locked in a snapshot
			return nil
		}
		if err := fs.nodes.FileOf(n).AwaitCloses(ctx, wanted, closeGrace); err != nil {
			return err
		}
		if err := fs.cluster.Flush(ctx); err != nil {
			return err
		}
		// A conflicting lock may belong to a dead mount of this machine: see predecessors.go.
		if err := fs.session.awaitDoubts(ctx, fs.rootInfo().Path, at.Ref, wanted); err != nil {
			return err
		}
		wanted.Session = fs.session.current()
		other, err := fs.requests.TestLock(ctx, at.Ref, wanted)
		if other.Kind != dfs.LockNone && other.Session != wanted.Session { // another mount may be about to report a close
			time.Sleep(closeGrace)
			other, err = fs.requests.TestLock(ctx, at.Ref, wanted)
		}
		if err != nil || other.Kind == dfs.LockNone {
			return err
		}
		out.Lk = fuse.FileLock{Typ: syscall.F_WRLCK, Start: uint64(other.Start), End: uint64(other.End)}
		if other.Kind == dfs.LockShared {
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
	const blocks = false
	return fs.setLock(interrupted, in, blocks)
}

// SetLkw implements fuse.RawFileSystem. Any signal ends the wait, as on a local disk: the kernel
// then restarts the call, or returns EINTR.
func (fs *fileSystem) SetLkw(interrupted <-chan struct{}, in *fuse.LkIn) fuse.Status {
	const blocks = true
	return fs.setLock(interrupted, in, blocks)
}

// setLock takes or releases a lock of flock or fcntl in the cluster. An unlock first collects the mapped pages, so
// that the next holder sees them. A new lock is followed by a refresh of the cached names and attributes. If blocks
// is true, setLock repeats the request until the lock is granted or a signal arrives.
func (fs *fileSystem) setLock(interrupted <-chan struct{}, in *fuse.LkIn, blocks bool) fuse.Status {
	h, wanted := fs.handles.get(in.Fh), lockOf(in)
	if h == nil {
		return fuse.EBADF
	}
	if at := fs.nodes.LocationOf(h.Node); at.InSnapshot() { // nobody writes there
		return fuse.OK
	}
	if wanted.Kind == dfs.LockNone {
		return fs.serve(&in.InHeader, func(ctx context.Context) error {
			if h.Locked() {
				if err := h.collectForUnlock(ctx, fs, in.Pid); err != nil {
					return err
				}
			}
			return h.Eventually(ctx, func() error { return h.Unlock(wanted) })
		})
	}
	if wanted.Kind == dfs.LockShared && h.Locked() {
		var downgraded bool
		status := fs.serve(&in.InHeader, func(ctx context.Context) (err error) {
			downgraded, err = h.downgrade(ctx, fs, wanted, in.Pid)
			return err
		})
		if downgraded || !status.Ok() {
			return status
		}
	}
	wait := lockPoll // how long the cluster lets one request wait for a conflicting lock to go
	var holds, contended bool
	status := fs.serve(&in.InHeader, func(ctx context.Context) (err error) {
		holds, contended, err = fs.beforeLock(ctx, h, wanted, in.Pid)
		if err != nil || blocks {
			return err
		}
		// A non-blocking request waits only for locks whose holders have closed the file or died. It does not wait at
		// all for the fcntl locks of this mount, since a database probes those of its other processes all the time.
		wait = closeGrace
		if contended && !wanted.Flock {
			wait = 0
		}
		if err := fs.session.awaitDoubts(ctx, fs.rootInfo().Path, fs.nodes.LocationOf(h.Node).Ref, wanted); err != nil {
			return err
		}
		return h.AwaitCloses(ctx, wanted, closeGrace)
	})
	if !status.Ok() {
		return status
	}
	for { // each try has its own timeout
		status = fs.serve(&in.InHeader, func(ctx context.Context) error {
			if err := fs.lock(ctx, h, wanted, wait); err != nil {
				return err
			}
			// Skip the refresh for a further non-blocking lock of a holder: a database takes several for one
			// transaction.
			if holds && !blocks {
				return nil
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

// downgrade turns an exclusive lock into the wanted shared one, or returns false if its holder has no such lock.
func (h *handle) downgrade(ctx context.Context, fs *fileSystem, wanted dfs.FileLock, thread uint32) (bool, error) {
	if err := h.Take(ctx); err != nil {
		return false, err
	}
	downgrades := h.IsDowngrade(wanted)
	h.Give()
	if !downgrades {
		return false, nil
	}
	if err := h.collectForUnlock(ctx, fs, thread); err != nil {
		return true, err
	}
	err := h.WithLock(ctx, func() error { return h.Downgrade(h.Handle, wanted) })
	if errors.Is(err, openfile.ErrNoDowngrade) { // another thread of the holder has changed its locks meanwhile
		return false, nil
	}
	return true, err
}

// beforeLock stores the changes that must reach the cluster before a new lock. holds tells whether the lock's owner
// already has locks on the file, and contended whether others on this mount have.
func (fs *fileSystem) beforeLock(ctx context.Context, h *handle, wanted dfs.FileLock, thread uint32) (holds, contended bool, _ error) {
	if err := fs.cluster.Drain(ctx); err != nil {
		return false, false, err
	}
	if err := h.Take(ctx); err != nil {
		return false, false, err
	}
	holds, contended = h.Holds(wanted)
	h.Give()
	if !holds {
		if err := h.SendEarlierUnlocks(ctx, wanted); err != nil {
			return false, false, err
		}
	}
	mayDowngrade := holds && wanted.Kind == dfs.LockShared
	if mayDowngrade { // a downgrade lets readers in, so they must see the mapped pages, as after an unlock
		if err := h.collectForUnlock(ctx, fs, thread); err != nil {
			return false, false, err
		}
	}
	return holds, contended, h.WithLock(ctx, func() error { return h.PrepareLock(h.Handle, wanted) })
}

// lock requests a lock once. When it succeeds, the kernel caches nothing of the file from before the lock.
func (fs *fileSystem) lock(ctx context.Context, h *handle, wanted dfs.FileLock, wait time.Duration) error {
	at, requestedAt := fs.nodes.LocationOf(h.Node), time.Now()
	var result inodes.Touched
	err := fs.session.withToken(ctx, func(token uint64) (err error) {
		wanted.Session = token
		if token == 0 {
			return syscall.ENOLCK
		}
		if h.LocksLost() || fs.session.IsRevoked(at.Inode) { // a new lock must not hide the loss of an earlier one
			err := h.WithLock(ctx, func() error {
				if err := h.Check(h.Handle); err != nil {
					return err
				}
				return h.Rejoin(ctx)
			})
			if err != nil {
				return err
			}
		}
		result, err = fs.requests.Lock(ctx, at.Ref, wanted, wait)
		return err
	})
	outcomeUnknown := unanswered(err) || ctx.Err() != nil
	switch {
	case errors.Is(err, client.ErrLocked):
		return syscall.EAGAIN
	case errors.Is(err, client.ErrTooLarge):
		return syscall.ENOLCK
	case err != nil && !outcomeUnknown: // certainly not granted
		return err
	}
	// From here on the lock was granted, or may have been. It is recorded in both cases, so that the close releases
	// it.
	fs.session.recordPin(wanted.Session, at.Inode, err == nil)
	fs.nodes.Touched(result, requestedAt)
	if err == nil && len(result.Inodes) == 0 { // the response does not describe the file
		err = fs.restat(ctx, h.Node)
	}
	granted := err == nil
	var grown bool // the file is longer than the kernel may know
	recordErr := h.Eventually(ctx, func() error {
		failure := h.RecordLock(h.Handle, wanted, at.Dir, granted)
		grown = h.kernelSizeLags()
		return failure
	})
	fs.dropPages(h.Node)
	fs.dropAttributes(h.Node.ID)
	err = cmp.Or(err, recordErr)
	if err != nil || !grown {
		return err
	}
	return fs.raiseSize(ctx, h, wanted.PID)
}
