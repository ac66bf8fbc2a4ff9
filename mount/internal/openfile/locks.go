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
	// unlockWait is for how long after a rejection the cluster keeps the locks that programs release, so that the next
	// holder finds the changes. Afterwards rule 4 in doc.go protects what that holder writes.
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

func (holder Holder) unlock() dfs.FileLock {
	return dfs.FileLock{Owner: holder.Owner, Flock: holder.Flock, Kind: dfs.LockNone, End: dfs.MaxOffset}
}

// holderLocks is the fcntl or flock locks that one Holder has on a file. The cluster may know of more: a request that
// timed out may have been granted.
type holderLocks struct {
	through   *Handle        // the handle of its latest request
	exclusive bool           // its latest request was for an exclusive lock
	granted   []byteRange    // disjoint; the program relies on these, or its uncommitted changes do
	deferred  []dfs.FileLock // unlocks that wait for the end of a rejection, in order
}

type byteRange struct{ first, last int64 }

// apply notes a lock or an unlock that the cluster has confirmed.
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

// Locked tells whether the file may have fcntl or flock locks. The caller need not hold the file's lock.
func (f *File[F]) Locked() bool { return f.fence.Load() != 0 }

// LocksLost tells whether its locks are known to have been revoked, or to have ended with their session. The caller
// need not hold the file's lock.
func (f *File[F]) LocksLost() bool {
	fence := f.fence.Load()
	return fence != 0 && (fence != f.m.Session.Term().Token || f.m.Session.IsRevoked(f.inode()))
}

func (f *File[F]) reliesOnLocks() bool {
	for _, held := range f.holders {
		if len(held.granted) > 0 {
			return true
		}
	}
	return false
}

// Holds tells whether the holder of a lock has any on the file, and whether others on this mount have.
func (f *File[F]) Holds(wanted dfs.FileLock) (holds, contended bool) {
	holds = f.holders[holderOf(wanted)] != nil
	return holds, len(f.holders) > 1 || len(f.holders) == 1 && !holds
}

// AwaitCloses waits, for longest at most, while another holder has a lock through a handle that was closed within
// recentClose. The release of that handle, which ends the lock, may be on its way. The caller does not hold the
// file's lock.
func (f *File[F]) AwaitCloses(ctx context.Context, wanted dfs.FileLock, longest time.Duration) error {
	const poll = time.Millisecond // the time is counted in polls, so that a pause of the process does not use it up
	for waited := time.Duration(0); ; waited += poll {
		if err := f.Take(ctx); err != nil {
			return err
		}
		closing := false
		for holder, held := range f.holders {
			closing = closing || holder != holderOf(wanted) && time.Since(held.through.closed) < recentClose
		}
		f.Give()
		if !closing || waited >= longest {
			return nil
		}
		time.Sleep(poll)
	}
}

// PrepareLock commits before an exclusive lock may become a shared one. As on Linux, a flock is
// dropped before it is made exclusive: otherwise two that do so would wait for each other.
func (f *File[F]) PrepareLock(h *Handle, wanted dfs.FileLock) error {
	if err := f.Check(h); err != nil {
		return err
	}
	holder := holderOf(wanted)
	if err := f.commitAndUnlock(holder); err != nil { // those unlocks would take the new lock away
		return err
	}
	switch held := f.holders[holder]; {
	case held == nil: // the holder's first lock
	case wanted.Kind == dfs.LockShared: // perhaps a downgrade
		return f.Commit()
	case holder.Flock && !held.exclusive: // the upgrade of a flock
		held.deferred = append(held.deferred, holder.unlock())
		return f.commitAndUnlock(holder)
	}
	return f.Ready()
}

// RecordLock notes a lock in a directory that was granted, or may have been: it ends with the close in either case.
// From now on the file is lost with that lock.
func (f *File[F]) RecordLock(h *Handle, l dfs.FileLock, dir uint64, granted bool) error {
	if f.State() == Closed { // after an interrupt; the lock ends with the pin
		return syscall.EBADF
	}
	f.checkSession() // a new lock must not hide the loss of an earlier one
	if len(f.holders) == 0 {
		f.holders = make(map[Holder]*holderLocks)
		f.lockedIn, f.lossesBeforeLock = dir, f.m.Losses.queuedIn(dir)
	}
	held := cmp.Or(f.holders[holderOf(l)], new(holderLocks))
	held.through, held.exclusive = h, l.Kind == dfs.LockExclusive
	if granted {
		held.apply(l)
	}
	f.holders[holderOf(l)] = held
	f.fence.Store(l.Session)
	if h.released {
		return f.Unlock(holderOf(l).unlock())
	}
	return f.Ready()
}

// Unlock commits, and then releases a range, also if the changes were lost. It outlasts an outage. After a rejection
// it succeeds, and the cluster keeps the range locked until Retry has sent it: SQLite would take an error
// to mean that it still has the lock, and never ask for it again.
func (f *File[F]) Unlock(l dfs.FileLock) error {
	held := f.holders[holderOf(l)]
	if held == nil {
		return nil
	}
	l.PID = 0
	if !slices.Contains(held.deferred, l) {
		held.deferred = append(held.deferred, l)
	}
	err := f.commitAndUnlock(holderOf(l))
	if state := f.State(); state == Held || state != Lost && waiting.IsRejection(err) && len(held.deferred) > 0 {
		return nil
	}
	return err
}

// unlockAll releases all locks of the holders that match.
func (f *File[F]) unlockAll(match func(Holder, *Handle) bool) (err error) {
	for holder, held := range f.holders {
		if match(holder, held.through) {
			err = cmp.Or(err, f.Unlock(holder.unlock()))
		}
	}
	return err
}

// unlocksWait returns for how much longer unlocks are held back (see unlockWait). It is 0 or less unless the file is
// Held.
func (f *File[F]) unlocksWait() time.Duration {
	if f.State() != Held {
		return 0
	}
	return unlockWait - time.Since(f.heldSince)
}

// commitAndUnlock commits, and then sends the deferred unlocks of a holder. It does nothing if there are none.
func (f *File[F]) commitAndUnlock(holder Holder) error {
	if held := f.holders[holder]; held == nil || len(held.deferred) == 0 {
		return nil
	}
	err := f.Commit()
	switch {
	case f.unlocksWait() > 0: // the unlocks stay deferred
		return err
	case f.State() == Held: // unlockWait is over: unlock without the commit
		err = nil
	}
	return cmp.Or(err, f.sendUnlocks(holder))
}

// sendUnlocks sends the deferred unlocks of a holder, after the late closes and the queue of a write delegation are
// stored. Unlocks that must still wait, or that are rejected, stay for Retry.
func (f *File[F]) sendUnlocks(holder Holder) error {
	held := f.holders[holder]
	if held == nil || len(held.deferred) == 0 || f.unlocksWait() > 0 {
		return nil
	}
	lost := f.m.Cluster.Drain(f.m.Life)
	// Fail if a queued change in the file's directory was lost under the lock: SQLite commits by unlinking the journal
	// beside the database.
	if lost == nil && f.m.Losses.queuedIn(f.lockedIn) != f.lossesBeforeLock {
		lost = syscall.EIO
	}
	for len(held.deferred) > 0 {
		l := held.deferred[0]
		if err := f.sendUnlock(l); err != nil {
			f.postpone(0)
			return cmp.Or(lost, err)
		}
		held.deferred = held.deferred[1:]
		held.apply(l)
		if l.Start == 0 && l.End == dfs.MaxOffset { // the whole file is unlocked
			delete(f.holders, holder)
			held.deferred = nil
		}
	}
	if len(f.holders) == 0 {
		f.fence.Store(0)
	}
	return cmp.Or(lost, f.Err())
}

// sendUnlock returns nil once the range is free, also if that is because the locks are lost.
func (f *File[F]) sendUnlock(l dfs.FileLock) error {
	if len(f.holders) == 0 {
		return nil
	}
	l.Session = f.fence.Load()
	_, err := f.m.requests().Lock(f.m.persistent(), f.m.Nodes.LocationOf(f.Node).Ref, l, 0)
	if !errors.Is(err, client.ErrConflict) {
		return err
	}
	// A conflict means that the session, or its hold on the file, is gone. So is the lock.
	f.m.Session.Renew(f.m.persistent())
	f.checkSession()
	return nil
}
