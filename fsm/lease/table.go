package lease

import (
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds. There are few enough leases for a command to look at all of them.
const (
	Max          = 4096
	MaxOfKey     = Max / 4 // leases of one tenant; see Admit
	maxPins      = 1024    // of a session
	maxPinsOfKey = 8 * maxPins
	maxAllPins   = 4 * maxPinsOfKey
	MaxSeconds   = 24 * 60 * 60
	MaxOwner     = 1024 // bytes
)

// Lease lasts while its client renews it. Its fields tell its kind: a lock has a Path, the copy of a tree has a
// Source, a delegation has a Delegation, and a session has none of them. An exclusive session has a Root, and
// is also a lock. A Lease in a Table is replaced, never changed.
type Lease struct {
	Token    uint64    // higher than all before it, so it can fence
	Key      dfs.KeyID // that holds it; "" for the operator
	Seconds  int       // how long it lasts without a renewal
	Renewals uint64    // how often its client has renewed it
	Silent   bool      // a session that a leader has found past its time, and that was not renewed since
	Lock
	Pins   []Pin    // of a session
	Source dfs.Path // of a copy
	Root   uint64   // of an exclusive session: the inode of the directory that it has locked

	Delegation Delegation // zero unless it is one
}

// Delegation is a subtree that the session of a mount holds. With Write, the mount may queue changes of the
// subtree locally, and store them later.
type Delegation struct {
	Dir     dfs.Path
	Session uint64 // the token of the holder
	Write   bool
	Revoked bool   // it excludes nobody any more, and stays only so that the holder can store its queue
	Applied uint64 // how many operations of the holder's queue are stored
	// The numbers from NextInode up to, and without, EndInode are reserved for new inodes.
	NextInode, EndInode uint64
}

// IsDelegation tells whether the lease is a delegation.
func (l *Lease) IsDelegation() bool { return !l.Delegation.Dir.IsZero() }

// IsSession tells whether the lease can have open files and their locks.
func (l *Lease) IsSession() bool {
	if l.Root != 0 { // an exclusive session, which has a Path because it is also a lock
		return true
	}
	return l.Path.IsZero() && l.Source.IsZero() && !l.IsDelegation()
}

// Lock is a claim to a path. The path need not exist.
type Lock struct {
	Path   dfs.Path
	Owner  string // describes the holder to people
	Deep   bool   // the lock also covers everything below Path
	Shared bool   // the lock may overlap other shared locks
}

// Pin is a file that a session has open. A deleted file has no path, so the right to read it is checked against
// the Path of the pin. A zero Path means that the file may not be read once it is deleted.
type Pin struct {
	Inode uint64
	Path  dfs.Path // where it was opened
}

// Overlaps tells whether the lock covers a path or, when deep, anything below it.
func (l *Lock) Overlaps(path dfs.Path, deep bool) bool {
	switch {
	case l.Path.IsZero(): // the lease is no lock
		return false
	case l.Path == path:
		return true
	case l.Deep && path.Within(l.Path): // a deep lock above path
		return true
	}
	return deep && l.Path.Within(path) // a lock below path
}

// conflicts tells whether two locks exclude each other: they overlap, and at least one of them is not shared.
func (l *Lock) conflicts(other *Lock) bool {
	if l.Path.IsZero() || !other.Overlaps(l.Path, l.Deep) {
		return false
	}
	bothShared := l.Shared && other.Shared
	return !bothShared
}

func locked(path dfs.Path) error {
	return dfs.Errorf(dfs.Locked, "%s is locked; wait, or see who holds it with 'dfs lock ls'", path)
}

// Table is the leases by token.
type Table struct {
	ordered.Map[uint64, *Lease]
	// ExemptsDelegations says that delegations do not count towards Max and MaxOfKey. They have bounds of their own.
	ExemptsDelegations bool
}

// NewTable returns an empty Table.
func NewTable() Table { return Table{Map: ordered.NewMap[uint64, *Lease]()} }

// Copy returns a Table that later changes of t do not reach, in O(1).
func (t Table) Copy() Table { return Table{t.Map.Copy(), t.ExemptsDelegations} }

// Counts tells whether a lease counts towards Max and MaxOfKey.
func (t Table) Counts(l *Lease) bool { return !t.ExemptsDelegations || !l.IsDelegation() }

// Gone returns the rejection for a token whose lease has ended, or is not the caller's.
func Gone(token uint64) error {
	return dfs.Errorf(dfs.Conflict, "lease %d was released or has expired; what it protected may have changed, so begin again", token)
}

// Admit returns nil if a new lease may be added. tenant maps a key to the key whose limit it counts
// toward, so keys with the same tenant have MaxOfKey together. The operator has only the limit Max.
// Errors: dfs.Invalid, dfs.Locked, dfs.OverLimit.
func (t Table) Admit(l *Lease, tenant func(dfs.KeyID) dfs.KeyID) error {
	if l.Seconds < 1 || l.Seconds > MaxSeconds {
		return dfs.Errorf(dfs.Invalid, "a lease of %d seconds is not possible: choose 1 to %d", l.Seconds, MaxSeconds)
	}
	own, all := 0, 0
	for _, other := range t.Scan {
		if l.conflicts(&other.Lock) {
			return locked(l.Path)
		}
		if !t.Counts(other) {
			continue
		}
		all++
		if l.Key != "" && tenant(other.Key) == tenant(l.Key) {
			own++
		}
	}
	if all >= Max || own >= MaxOfKey {
		return dfs.Errorf(dfs.OverLimit, "there can be %d locks, sessions and copies at once, %d of one key; release some, or try again", Max, MaxOfKey)
	}
	return nil
}

// AdmitPin returns nil if a session may pin another file. tenant is as for Admit. Errors: dfs.TooLarge.
func (t Table) AdmitPin(session *Lease, tenant func(dfs.KeyID) dfs.KeyID) error {
	own, all := 0, 0
	for _, other := range t.Scan {
		all += len(other.Pins)
		if tenant(other.Key) == tenant(session.Key) {
			own += len(other.Pins)
		}
	}
	if len(session.Pins) >= maxPins || own >= maxPinsOfKey || all >= maxAllPins {
		return dfs.Errorf(dfs.TooLarge, "a session can pin %d files, a key %d, and all together %d; close some", maxPins, maxPinsOfKey, maxAllPins)
	}
	return nil
}

// Check validates the lock conditions of a change that key makes to path, and if deep is true also to everything
// below path. Every token in c must name a lease that key holds. With c.Unlocked, c must also name a lock on every
// locked path that the change overlaps. Of several shared locks on one path, one is enough (RFC 4918, section 6.2).
func (t Table) Check(c *dfs.Condition, key dfs.KeyID, path dfs.Path, deep bool) error {
	var held []dfs.Path
	for _, token := range c.Tokens {
		l, ok := t.Get(token)
		if !ok || l.Key != key {
			return Gone(token)
		}
		held = append(held, l.Path)
	}
	if !c.Unlocked {
		return nil
	}
	for _, l := range t.Scan {
		if l.Overlaps(path, deep) && !slices.Contains(held, l.Path) {
			return locked(path)
		}
	}
	return nil
}

// PinnedAt returns where a session of the key has opened a file.
func (t Table) PinnedAt(key dfs.KeyID, inode uint64) (dfs.Path, bool) {
	for _, l := range t.Scan {
		if l.Key != key {
			continue
		}
		if i := l.PinOf(inode); i >= 0 {
			return l.Pins[i].Path, true
		}
	}
	return dfs.Path{}, false
}

// PinOf returns the index of a file in Pins, or -1.
func (l *Lease) PinOf(inode uint64) int {
	return slices.IndexFunc(l.Pins, func(p Pin) bool { return p.Inode == inode })
}

// Code writes the leases into a snapshot, or reads them into a new Table.
func (t Table) Code(x *document.Coder) {
	document.Records(x, "leases", document.Values(t.Scan), (*Lease).code, func(l *Lease) error {
		if _, twice := t.Set(l.Token, l); twice {
			return document.ErrTwice
		}
		return nil
	})
}

func (l *Lease) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "token", &l.Token, math.MaxUint64)
		document.SomeText(x, "key", &l.Key)
		document.Number(x, "seconds", &l.Seconds, MaxSeconds)
		document.SomeNumber(x, "renewals", &l.Renewals, math.MaxUint64)
		document.SomeBool(x, "silent", &l.Silent)
		document.Path(x, "path", &l.Path)
		document.SomeText(x, "owner", &l.Owner)
		document.SomeBool(x, "deep", &l.Deep)
		document.SomeBool(x, "shared", &l.Shared)
		document.Path(x, "source", &l.Source)
		document.SomeNumber(x, "root", &l.Root, math.MaxUint64)
		document.Path(x, "delegated", &l.Delegation.Dir)
		document.SomeNumber(x, "holder", &l.Delegation.Session, math.MaxUint64)
		document.SomeBool(x, "write", &l.Delegation.Write)
		document.SomeBool(x, "revoked", &l.Delegation.Revoked)
		document.SomeNumber(x, "applied", &l.Delegation.Applied, math.MaxUint64)
		document.SomeNumber(x, "next_inode", &l.Delegation.NextInode, math.MaxUint64)
		document.SomeNumber(x, "end_inode", &l.Delegation.EndInode, math.MaxUint64)
		document.List(x, "pins", &l.Pins, (*Pin).code)
	}
}

func (p *Pin) code(x *document.Coder) {
	for x.Fields() {
		document.Number(x, "inode", &p.Inode, math.MaxUint64)
		document.Path(x, "path", &p.Path)
	}
}
