package openfiles

import (
	"cmp"
	"errors"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of pins and locks together.
const (
	MaxOfSession = 1 << 15
	MaxOfKey     = 2 * MaxOfSession
	Max          = 4 * MaxOfKey
)

// recordBytes is about what a pin or a lock takes in memory.
const recordBytes = 160

// Pin is a file that a session has open. A deleted file has no path, so the right to read it is checked against
// the Path of the pin. A zero Path means that the file may not be read once it is deleted.
type Pin struct {
	Inode, Session uint64
	Path           dfs.Path // where it was opened
	// Missed dates the last edit of the file by somebody else. It is set to the Renewals of the session's lease plus
	// one, so it exceeds Renewals until the session renews again. It is 0 if nobody else has edited the file since
	// the session wrote to it or locked it.
	Missed uint64
	Saving bool // the session has made or changed the file, and no S3 event has announced that yet
}

type pinKey struct{ session, inode uint64 }

func (a pinKey) before(b pinKey) bool {
	return cmp.Or(cmp.Compare(a.session, b.session), cmp.Compare(a.inode, b.inode)) < 0
}

// Table is all pins and locks.
type Table struct {
	pins      ordered.Set[Pin]    // by inode and session
	bySession ordered.Set[pinKey] // the same pins, by session and inode
	locks     ordered.Set[lock]
	expired   ordered.Set[expiredLock] // locks of expired sessions, which may be reclaimed; see expired.go
	revoked   ordered.Set[pinKey]      // pins whose session has not acknowledged the loss of its locks; see revoked.go
	counts    ordered.Map[uint64, int] // of pins and locks, by session
	pathBytes int64                    // of all pins
}

// NewTable returns an empty Table.
func NewTable() Table {
	return Table{
		pins: ordered.NewSet(func(a, b Pin) bool {
			return cmp.Or(cmp.Compare(a.Inode, b.Inode), cmp.Compare(a.Session, b.Session)) < 0
		}),
		bySession: ordered.NewSet(pinKey.before),
		revoked:   ordered.NewSet(pinKey.before),
		locks:     ordered.NewSet(lock.before),
		expired:   ordered.NewSet(func(a, b expiredLock) bool { return a.before(b.lock) }),
		counts:    ordered.NewMap[uint64, int](),
	}
}

// Copy returns a Table that later changes of t do not reach, in O(1).
func (t *Table) Copy() Table {
	return Table{t.pins.Copy(), t.bySession.Copy(), t.locks.Copy(), t.expired.Copy(), t.revoked.Copy(), t.counts.Copy(), t.pathBytes}
}

// Len returns how many pins and locks there are.
func (t *Table) Len() int { return t.pins.Len() + t.locks.Len() }

// Bytes estimates the memory that the table takes.
func (t *Table) Bytes() int64 { return int64(t.Len()+t.expired.Len())*recordBytes + t.pathBytes }

// Count returns how many pins and locks a session has.
func (t *Table) Count(session uint64) int {
	count, _ := t.counts.Get(session)
	return count
}

// count changes the number that Count returns.
func (t *Table) count(session uint64, by int) {
	if count := t.Count(session) + by; count == 0 {
		t.counts.Delete(session)
	} else {
		t.counts.Set(session, count)
	}
}

// Pinned tells whether a session has pinned a file.
func (t *Table) Pinned(session, inode uint64) bool {
	_, ok := t.bySession.Get(pinKey{session, inode})
	return ok
}

// PinOf returns the pin of a session on a file.
func (t *Table) PinOf(session, inode uint64) (_ Pin, found bool) {
	return t.pins.Get(Pin{Inode: inode, Session: session})
}

// SetPin adds or changes a pin, and tells whether it is new.
func (t *Table) SetPin(p Pin) (added bool) {
	old, replaced := t.pins.Set(p)
	t.pathBytes += int64(len(p.Path.String()) - len(old.Path.String())) // old is zero for a new pin
	if !replaced {
		t.bySession.Set(pinKey{p.Session, p.Inode})
		t.count(p.Session, 1)
	}
	return !replaced
}

// Unpin removes a pin with its locks, and tells whether it was there.
func (t *Table) Unpin(session, inode uint64) bool {
	p, ok := t.pins.Delete(Pin{Inode: inode, Session: session})
	if !ok {
		return false
	}
	t.pathBytes -= int64(len(p.Path.String()))
	t.bySession.Delete(pinKey{session, inode})
	t.revoked.Delete(pinKey{session, inode})
	t.count(session, -1)
	for _, l := range t.LocksOf(inode) {
		if l.Session == session {
			t.remove(lock{inode, l})
		}
	}
	return true
}

// PinsOf returns the pins of a file.
func (t *Table) PinsOf(inode uint64) (all []Pin) {
	t.pins.Ascend(Pin{Inode: inode}, func(p Pin) bool {
		if p.Inode == inode {
			all = append(all, p)
		}
		return p.Inode == inode
	})
	return all
}

// PinnedBy returns the files that a session has pinned.
func (t *Table) PinnedBy(session uint64) []uint64 { return inodesOf(t.bySession, session) }

func inodesOf(keys ordered.Set[pinKey], session uint64) (inodes []uint64) {
	keys.Ascend(pinKey{session: session}, func(k pinKey) bool {
		if k.session == session {
			inodes = append(inodes, k.inode)
		}
		return k.session == session
	})
	return inodes
}

// Pins calls fn with every pin, until it returns false.
func (t *Table) Pins(fn func(Pin) bool) { t.pins.Scan(fn) }

// Code writes the table into a snapshot, or reads it into a new Table. live tells whether a session
// exists.
func (t *Table) Code(x *document.Coder, live func(session uint64) bool) {
	document.Records(x, "open_files", func(yield func(*Pin) bool) {
		t.pins.Scan(func(p Pin) bool { return yield(&p) })
	}, (*Pin).code, func(p *Pin) error {
		if !live(p.Session) {
			return errors.New("its session is not there")
		}
		if added := t.SetPin(*p); !added {
			return document.ErrTwice
		}
		return nil
	})
	document.Records(x, "file_locks", func(yield func(*lock) bool) {
		t.locks.Scan(func(l lock) bool { return yield(&l) })
	}, (*lock).code, func(l *lock) error {
		if l.Check() != nil || l.Kind == dfs.LockNone || !t.Pinned(l.Session, l.inode) {
			return errors.New("nobody can hold it")
		}
		if _, twice := t.locks.Get(*l); twice {
			return document.ErrTwice
		}
		t.add(*l)
		return nil
	})
}

func (p *Pin) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "inode", &p.Inode, math.MaxUint64)
		document.Number(x, "session", &p.Session, math.MaxUint64)
		document.Path(x, "path", &p.Path)
		document.SomeNumber(x, "missed", &p.Missed, math.MaxUint64)
		document.SomeBool(x, "saving", &p.Saving)
	}
}
