//go:build linux

package openfile

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// unlockWait is for how long the unlocks of a Held file are deferred, so that the next holder finds the changes
	// if the rejection ends soon. Afterwards rule 4 in doc.go protects what that holder writes.
	unlockWait = 30 * time.Second
	// recentClose is for how long after a close its release may still be on its way, on a machine that is overloaded.
	recentClose = time.Second
)

// This file tracks the fcntl and flock locks that programs hold on a file. The cluster grants them to the mount's
// session. An unlock commits first, so that the next holder sees the changes.

// Holder is a process for fcntl(2), and an open file for flock(2) and for F_OFD_SETLK.
type Holder struct {
	Owner uint64
	Flock bool
}

func holderOf(l dfs.FileLock) Holder { return Holder{l.Owner, l.Flock} }

// unlock returns the request that releases all locks of the holder.
func (holder Holder) unlock() dfs.FileLock {
	return dfs.FileLock{Owner: holder.Owner, Flock: holder.Flock, Kind: dfs.LockNone, End: dfs.MaxOffset}
}

// holderLocks is the fcntl or flock locks that one Holder has on a file. The cluster may know of more: a request that
// timed out may have been granted.
type holderLocks struct {
	through   *Handle        // the handle of its latest request
	exclusive bool           // its latest request was for an exclusive lock
	granted   []byteRange    // disjoint; the program relies on these, or its uncommitted changes do
	deferred  []dfs.FileLock // unlocks and downgrades that wait for the end of a rejection, in order
}

type byteRange struct{ first, last int64 }

// apply notes a lock or an unlock that the cluster has confirmed. It cuts the range of l out of the granted ranges,
// and adds it again if l is a lock.
func (h *holderLocks) apply(l dfs.FileLock) {
	var ranges []byteRange
	for _, r := range h.granted {
		if r.first < l.Start {
			ranges = append(ranges, byteRange{r.first, min(r.last, l.Start-1)})
		}
		if r.last > l.End {
			ranges = append(ranges, byteRange{max(r.first, l.End+1), r.last})
		}
	}
	if l.Kind != dfs.LockNone {
		ranges = append(ranges, byteRange{l.Start, l.End})
	}
	h.granted = ranges
}

// covers tells whether one of the granted ranges includes that of l.
func (h *holderLocks) covers(l dfs.FileLock) bool {
	return slices.ContainsFunc(h.granted, func(r byteRange) bool { return r.first <= l.Start && l.End <= r.last })
}

// IsDowngrade tells whether a lock only turns an exclusive lock of its holder into a shared one. No other lock can
// conflict with that, so Downgrade treats it like an unlock.
func (f *File[F]) IsDowngrade(wanted dfs.FileLock) bool {
	locks := f.holders[holderOf(wanted)]
	if locks == nil || wanted.Kind != dfs.LockShared {
		return false
	}
	return locks.exclusive && len(locks.deferred) == 0 && locks.covers(wanted)
}

// Locked tells whether the file may have fcntl or flock locks. The caller need not hold the file's lock.
func (f *File[F]) Locked() bool { return f.lockSession.Load() != 0 }

// LocksLost tells whether its locks are known to have been revoked, or to have ended with their session. The caller
// need not hold the file's lock.
func (f *File[F]) LocksLost() bool {
	token := f.lockSession.Load()
	return token != 0 && (token != f.m.Session.Term().Token || f.m.Session.IsRevoked(f.inode()))
}

func (f *File[F]) reliesOnLocks() bool {
	for _, locks := range f.holders {
		if len(locks.granted) > 0 {
			return true
		}
	}
	return false
}

// Holds tells whether the holder of a lock has any on the file, and whether others on this mount have.
func (f *File[F]) Holds(wanted dfs.FileLock) (holds, contended bool) {
	holds = f.holders[holderOf(wanted)] != nil
	others := len(f.holders)
	if holds {
		others--
	}
	return holds, others > 0
}

// AwaitCloses waits, up to the timeout, while another holder has a lock through a handle that was closed within
// recentClose. The release of that handle, which ends the lock, may be on its way. The caller does not hold the
// file's lock.
func (f *File[F]) AwaitCloses(ctx context.Context, wanted dfs.FileLock, timeout time.Duration) error {
	const poll = time.Millisecond // the time is counted in polls, so that a pause of the process does not use it up
	for waited := time.Duration(0); ; waited += poll {
		if err := f.Take(ctx); err != nil {
			return err
		}
		closing := false
		for holder, locks := range f.holders {
			if holder != holderOf(wanted) && time.Since(locks.through.closed) < recentClose {
				closing = true
			}
		}
		f.Give()
		if !closing || waited >= timeout {
			return nil
		}
		time.Sleep(poll)
	}
}

// SendEarlierUnlocks sends the deferred unlocks of the lost Files that f has replaced. The cluster knows a lock by its
// inode and its holder, so one that is sent later would release a new lock of the same process. The caller does not
// hold the lock of any file.
func (f *File[F]) SendEarlierUnlocks(ctx context.Context, wanted dfs.FileLock) error {
	holder := holderOf(wanted)
	for _, earlier := range f.m.files() {
		if earlier == f || !earlier.Locked() || earlier.inode() != f.inode() {
			continue
		}
		err := earlier.WithLock(ctx, func() error {
			err := earlier.sendUnlocks(holder)
			if locks := earlier.holders[holder]; locks != nil && len(locks.deferred) > 0 {
				return cmp.Or(err, error(syscall.ENOLCK))
			}
			earlier.retryNow() // it may be unused now
			return nil         // the loss of that file is no failure of the new lock
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// PrepareLock does what must come before the request for a lock. It sends the holder's deferred unlocks. It commits
// before an exclusive lock may become a shared one. And as on Linux, it drops a shared flock that is to become
// exclusive: otherwise two holders that upgrade would wait for each other.
func (f *File[F]) PrepareLock(h *Handle, wanted dfs.FileLock) error {
	if err := f.Check(h); err != nil {
		return err
	}
	holder := holderOf(wanted)
	if err := f.commitAndUnlock(holder); err != nil { // sent later, a deferred unlock would take the new lock away
		return err
	}
	switch locks := f.holders[holder]; {
	case locks == nil: // the holder's first lock
	case wanted.Kind == dfs.LockShared: // it may downgrade a part of its range
		return f.Commit()
	case holder.Flock && !locks.exclusive: // the upgrade of a flock
		locks.deferred = append(locks.deferred, holder.unlock())
		return f.commitAndUnlock(holder)
	}
	return f.Ready()
}

// RecordLock notes a lock, so that the close releases it. The argument granted is false if the outcome of the request
// is unknown, and dir is the inode of the file's directory. If a granted lock is lost later, the file becomes Lost.
func (f *File[F]) RecordLock(h *Handle, l dfs.FileLock, dir uint64, granted bool) error {
	if f.State() == Closed { // the request was interrupted; the cluster drops the lock when the file is unpinned
		return syscall.EBADF
	}
	f.checkSession() // a new lock must not hide the loss of an earlier one
	if len(f.holders) == 0 {
		f.holders = make(map[Holder]*holderLocks)
		f.lockDir = dir
		f.lossesBeforeLock = f.m.Losses.queuedIn(dir)
	}
	locks := cmp.Or(f.holders[holderOf(l)], new(holderLocks))
	locks.through = h
	locks.exclusive = l.Kind == dfs.LockExclusive
	if granted {
		locks.apply(l)
	}
	f.holders[holderOf(l)] = locks
	f.lockSession.Store(l.Session)
	if h.released { // the release that would have unlocked it has come already
		return f.Unlock(holderOf(l).unlock())
	}
	return f.Ready()
}

// Unlock commits, and then releases a range, also if the changes were lost. It waits through an outage.
// If the cluster rejects the commit or the unlock, Unlock succeeds all the same, and leaves the unlock to Retry. After
// an error, SQLite would report a stored transaction as failed, and never ask for the lock again.
func (f *File[F]) Unlock(l dfs.FileLock) error {
	locks := f.holders[holderOf(l)]
	if locks == nil {
		return nil
	}
	l.PID = 0 // so that equal unlocks by different threads are deferred only once
	return f.weaken(locks, l)
}

// ErrNoDowngrade says that a lock has to be requested like a new one.
var ErrNoDowngrade = errors.New("the lock is no downgrade")

// Downgrade is like Unlock, but keeps a shared lock. It returns ErrNoDowngrade unless IsDowngrade is true.
func (f *File[F]) Downgrade(h *Handle, l dfs.FileLock) error {
	if err := f.Usable(h); err != nil {
		return err
	}
	if !f.IsDowngrade(l) {
		return ErrNoDowngrade
	}
	locks := f.holders[holderOf(l)]
	locks.exclusive = false
	return f.weaken(locks, l)
}

// weaken commits, and then sends an unlock or a downgrade, or defers it.
func (f *File[F]) weaken(locks *holderLocks, l dfs.FileLock) error {
	if !slices.Contains(locks.deferred, l) {
		locks.deferred = append(locks.deferred, l)
	}
	err := f.commitAndUnlock(holderOf(l))
	switch {
	case f.State() == Lost:
		return err
	case f.State() == Held: // the commit was rejected
		return nil
	case waiting.IsRejection(err) && len(locks.deferred) > 0: // the unlock was rejected
		return nil
	}
	return err
}

// unlockAll releases all locks of the holders that match.
func (f *File[F]) unlockAll(match func(Holder, *Handle) bool) (err error) {
	for holder, locks := range f.holders {
		if match(holder, locks.through) {
			err = cmp.Or(err, f.Unlock(holder.unlock()))
		}
	}
	return err
}

// unlockDelay returns for how much longer unlocks are deferred (see unlockWait). It is 0 or less if they may be sent.
func (f *File[F]) unlockDelay() time.Duration {
	if f.State() != Held {
		return 0
	}
	return unlockWait - time.Since(f.heldSince)
}

// commitAndUnlock commits, and then sends the deferred unlocks of a holder. It does nothing if there are none.
func (f *File[F]) commitAndUnlock(holder Holder) error {
	if locks := f.holders[holder]; locks == nil || len(locks.deferred) == 0 {
		return nil
	}
	err := f.Commit()
	switch {
	case f.unlockDelay() > 0: // the unlocks stay deferred
		return err
	case f.State() == Held: // unlockWait is over: unlock without the commit
		err = nil
	}
	return cmp.Or(err, f.sendUnlocks(holder))
}

// sendUnlocks sends the deferred unlocks of a holder, after the late closes and the queue of a write delegation are
// stored. Unlocks that must still wait, or that are rejected, stay for Retry.
func (f *File[F]) sendUnlocks(holder Holder) error {
	locks := f.holders[holder]
	if locks == nil || len(locks.deferred) == 0 || f.unlockDelay() > 0 {
		return nil
	}
	if f.State() == Held {
		f.writeBuffer.Unlocked()
	}
	lost := f.m.Cluster.Drain(f.m.Life)
	// Fail if a queued change in the file's directory was lost under the lock: SQLite commits by unlinking the journal
	// beside the database.
	if lost == nil && f.m.Losses.queuedIn(f.lockDir) != f.lossesBeforeLock {
		lost = syscall.EIO
	}
	for len(locks.deferred) > 0 {
		l := locks.deferred[0]
		if err := f.sendUnlock(l); err != nil {
			f.retryLater(0)
			return cmp.Or(lost, err)
		}
		locks.deferred = locks.deferred[1:]
		locks.apply(l)
		if l.Kind == dfs.LockNone && l.Start == 0 && l.End == dfs.MaxOffset { // the whole file is unlocked
			delete(f.holders, holder)
			locks.deferred = nil
		}
	}
	if len(f.holders) == 0 {
		f.lockSession.Store(0)
	}
	return cmp.Or(lost, f.Err())
}

// sendUnlock returns nil once the range is free or downgraded, also if that is because the locks are lost.
func (f *File[F]) sendUnlock(l dfs.FileLock) error {
	if len(f.holders) == 0 {
		return nil // checkSession has dropped all locks, after a conflict of an earlier unlock
	}
	if l.Kind != dfs.LockNone && f.State() == Lost {
		return nil // the exclusive lock may be gone, and the downgrade would then take a new lock
	}
	l.Session = f.lockSession.Load()
	_, err := f.m.requests().Lock(f.m.persistent(), f.location().Ref, l, 0)
	if !errors.Is(err, client.ErrConflict) {
		return err
	}
	// A conflict means that the session, or its hold on the file, is gone. So is the lock.
	f.m.Session.Renew(f.m.persistent())
	f.checkSession()
	return nil
}
