package openfiles

import (
	"errors"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of the locks that are remembered after their sessions have expired.
const (
	maxExpired      = 1 << 14
	maxExpiredOfPin = 256 // of one session on one file; bounds the work of reclaiming them
)

// expiredLock is a lock whose session has expired. It blocks nobody. It is forgotten when a conflicting lock is
// granted, so while it exists, its holder may safely reclaim it. Of the locks of one session on one file, all
// are remembered or none.
type expiredLock struct {
	lock
	version uint64 // of the file's content when the session expired
}

// Expire remembers the locks of an expired session on a file, unless they are more than maxExpiredOfPin. version
// is that of the file's content. A full table forgets the locks of the oldest files, which have the lowest inodes.
func (t *Table) Expire(session, inode, version uint64) {
	var own []dfs.FileLock
	for _, l := range t.LocksOf(inode) {
		if l.Session == session {
			own = append(own, l)
		}
	}
	if len(own) > maxExpiredOfPin {
		return
	}
	for t.expired.Len()+len(own) > maxExpired {
		var first expiredLock
		t.expired.Scan(func(l expiredLock) bool {
			first = l
			return false
		})
		t.forget(first.Session, first.inode)
	}
	for _, l := range own {
		t.expired.Set(expiredLock{lock{inode, l}, version})
	}
}

// Expired returns the locks of a session on a file that Expire has remembered, and the version that the file's
// content had then.
func (t *Table) Expired(session, inode uint64) (locks []dfs.FileLock, version uint64) {
	from := expiredLock{inode: inode, Session: session}
	t.expired.Ascend(from, func(l expiredLock) bool {
		if l.inode != inode || l.Session != session {
			return false
		}
		locks = append(locks, l.FileLock)
		version = l.version
		return true
	})
	return locks, version
}

// Forfeit forgets the expired locks that can no longer be reclaimed now that a lock on a file is granted. If one
// expired lock of a session conflicts with the granted lock, that session loses all its expired locks on the file.
func (t *Table) Forfeit(inode uint64, granted *dfs.FileLock) {
	if granted.Kind == dfs.LockNone {
		return
	}
	var losers []uint64
	t.expired.Ascend(expiredLock{inode: inode}, func(l expiredLock) bool {
		if l.inode == inode && conflict(&l.FileLock, granted) {
			losers = append(losers, l.Session)
		}
		return l.inode == inode
	})
	for _, session := range losers {
		t.forget(session, inode)
	}
}

func (t *Table) forget(session, inode uint64) {
	locks, _ := t.Expired(session, inode)
	for _, l := range locks {
		t.expired.Delete(expiredLock{lock: lock{inode, l}})
	}
}

// CodeExpired writes the expired locks into a snapshot, or reads them from it.
func (t *Table) CodeExpired(x *document.Coder) {
	document.Records(x, "expired_file_locks", func(yield func(*expiredLock) bool) {
		t.expired.Scan(func(l expiredLock) bool { return yield(&l) })
	}, (*expiredLock).code, func(l *expiredLock) error {
		if l.Check() != nil || l.Kind == dfs.LockNone {
			return errors.New("nobody can have held it")
		}
		if _, twice := t.expired.Set(*l); twice {
			return document.ErrTwice
		}
		return nil
	})
}

func (l *expiredLock) code(x *document.Coder) {
	for x.Fields() {
		l.codeFields(x)
		document.Number(x, "version", &l.version, math.MaxUint64)
	}
}
