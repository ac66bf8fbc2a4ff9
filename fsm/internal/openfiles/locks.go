package openfiles

import (
	"cmp"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxLocksOfFile bounds the work of a command, which looks at all locks of its file.
const MaxLocksOfFile = 4096

// lock is one range of a file, with Start and End included. The ranges of one holder do not overlap.
type lock struct {
	inode uint64
	dfs.FileLock
}

// before orders locks by file, session, owner and start.
func (a lock) before(b lock) bool {
	order := cmp.Or(cmp.Compare(a.inode, b.inode), cmp.Compare(a.Session, b.Session),
		cmp.Compare(a.Owner, b.Owner), cmp.Compare(a.Start, b.Start))
	if order != 0 {
		return order < 0
	}
	return !a.Flock && b.Flock // a lock of fcntl(2) comes before one of flock(2)
}

func sameHolder(a, b *dfs.FileLock) bool {
	return a.Session == b.Session && a.Owner == b.Owner && a.Flock == b.Flock
}

func overlap(a, b *dfs.FileLock) bool { return a.Start <= b.End && b.Start <= a.End }

// overlapOrAdjoin tells whether two ranges together form one range. It subtracts from Start because End+1 may overflow.
func overlapOrAdjoin(a, b *dfs.FileLock) bool { return a.Start-1 <= b.End && b.Start-1 <= a.End }

// conflict tells whether two locks exclude each other. Locks of flock(2) never conflict with those of fcntl(2).
func conflict(a, b *dfs.FileLock) bool {
	if a.Flock != b.Flock || sameHolder(a, b) {
		return false
	}
	exclusive := a.Kind == dfs.LockExclusive || b.Kind == dfs.LockExclusive
	return exclusive && overlap(a, b)
}

func (t *Table) add(l lock) {
	t.locks.Set(l)
	t.count(l.Session, 1)
}

func (t *Table) remove(l lock) {
	t.locks.Delete(l)
	t.count(l.Session, -1)
}

// LocksOf returns the locks of a file.
func (t *Table) LocksOf(inode uint64) (all []dfs.FileLock) {
	t.locks.Ascend(lock{inode: inode}, func(l lock) bool {
		if l.inode == inode {
			all = append(all, l.FileLock)
		}
		return l.inode == inode
	})
	return all
}

// Locks calls fn with every lock and its file, until it returns false.
func (t *Table) Locks(fn func(inode uint64, l dfs.FileLock) bool) {
	t.locks.Scan(func(l lock) bool { return fn(l.inode, l.FileLock) })
}

// Conflict returns a lock that is in the way of wanted, or nil.
func (t *Table) Conflict(inode uint64, wanted *dfs.FileLock) *dfs.FileLock {
	if wanted.Kind == dfs.LockNone {
		return nil
	}
	for _, l := range t.LocksOf(inode) {
		if conflict(&l, wanted) {
			return &l
		}
	}
	return nil
}

// Plan is a change of the locks of one holder.
type Plan struct {
	inode          uint64
	removed, added []dfs.FileLock
	// Growth is by how many locks the file gains, and Total how many it then has.
	Growth, Total int
}

// PlanLock computes the changes that set the lock wanted, or that unlock its range for dfs.LockNone. As in
// fcntl(2), the holder's other locks are split where they overlap it, and merged with it where they are of its
// kind and touch it.
func (t *Table) PlanLock(inode uint64, wanted dfs.FileLock) Plan {
	p := Plan{inode: inode}
	merged := wanted // grows by the locks that are merged with it
	all := t.LocksOf(inode)
	for _, l := range all {
		switch {
		case !sameHolder(&l, &wanted): // the locks of others stay
		case l.Kind == wanted.Kind && overlapOrAdjoin(&l, &wanted):
			p.removed = append(p.removed, l)
			merged.Start, merged.End = min(merged.Start, l.Start), max(merged.End, l.End)
		case overlap(&l, &wanted): // of another kind: only the parts outside wanted stay
			p.removed = append(p.removed, l)
			if l.Start < wanted.Start {
				before := l
				before.End = wanted.Start - 1
				p.added = append(p.added, before)
			}
			if l.End > wanted.End {
				after := l
				after.Start = wanted.End + 1
				p.added = append(p.added, after)
			}
		}
	}
	if wanted.Kind != dfs.LockNone {
		p.added = append(p.added, merged)
	}
	p.Growth = len(p.added) - len(p.removed)
	p.Total = len(all) + p.Growth
	return p
}

// Apply carries out a plan. No lock of the file may have changed since it was made.
func (t *Table) Apply(p Plan) {
	for _, l := range p.removed {
		t.remove(lock{p.inode, l})
	}
	for _, l := range p.added {
		t.add(lock{p.inode, l})
	}
}

func (l *lock) code(x *document.Coder) {
	for x.Fields() {
		l.codeFields(x)
	}
}

func (l *lock) codeFields(x *document.Coder) {
	document.Number(x, "inode", &l.inode, math.MaxUint64)
	document.Number(x, "session", &l.Session, math.MaxUint64)
	document.Hex(x, "owner", &l.Owner, document.IDDigits)
	document.Text(x, "kind", &l.Kind)
	document.Int(x, "start", &l.Start)
	document.Int(x, "end", &l.End)
	document.SomeBool(x, "flock", &l.Flock)
	document.SomeNumber(x, "pid", &l.PID, math.MaxUint32)
}
