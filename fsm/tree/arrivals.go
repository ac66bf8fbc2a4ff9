package tree

import (
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
)

// Lifecycle rules count the age of an object from its arrival under its key. MTime cannot tell that,
// since copies and moves keep it. They do set the ctime, so a file arrived at its ctime unless
// Tree.arrivals has an earlier time. That table has, in milliseconds after their MTime:
//
//   - the arrival of files whose ctime has advanced for another reason, such as new tags;
//   - the last move of directories, which gave new keys to all below them.
//
// Whatever the table lacks about a file makes it look younger, never older.

// arrivalSlack is how many milliseconds after a write a change of the file gets no entry in the table. Most
// files have their mode and time set right after they are written, and would otherwise all need an entry.
const arrivalSlack = 10 * 60 * 1000

// ownArrival returns the arrival of n itself, without regard to moves of the directories above it.
func (t *Tree) ownArrival(n *Inode) int64 {
	if lag, ok := t.arrivals.Get(n.ID); ok {
		return n.MTime + lag
	}
	return n.CTime()
}

// Arrival returns the clock since which n has had its content and its key in the directory top.
func (t *Tree) Arrival(top uint64, n *Inode) int64 {
	arrival := t.ownArrival(n)
	for dir, ok := t.dirs.Get(n.Parent); ok && dir.ID != top; dir, ok = t.dirs.Get(dir.Parent) {
		arrival = max(arrival, t.ownArrival(dir))
	}
	return arrival
}

// keepArrival preserves the arrival of a file whose ctime advances, as changed is about to replace old. A new
// MTime means new content, and so a new arrival.
func (t *Tree) keepArrival(old, changed *Inode) {
	goesBack := t.GoesBack(old, changed)
	slack := int64(arrivalSlack)
	if t.DatesObjects && (usedByS3(old) || usedByS3(changed)) { // new tags or a lock must not change its Last-Modified
		slack = 0
	}
	switch {
	case changed.MTime != old.MTime:
		t.arrivals.Delete(old.ID)
	case t.KeepsOrigins && t.moment.Clock-old.MTime > slack:
		t.arrivals.Set(old.ID, t.ownArrival(old)-old.MTime)
	}
	if goesBack {
		t.showArrival(changed)
	}
}

// resetArrival is told of an inode that gets a new name, after its ctime has advanced.
func (t *Tree) resetArrival(n *Inode) {
	if n.Directory && t.KeepsOrigins {
		t.arrivals.Set(n.ID, t.moment.Clock-n.MTime)
	} else {
		t.arrivals.Delete(n.ID)
	}
	if _, imported := importedTime(n); imported && t.DatesObjects && !n.Directory && t.moment.Clock == n.MTime {
		t.arrivals.Set(n.ID, 1) // its ctime cannot tell that it has moved since its commit
	}
}

func (t *Tree) codeArrivals(x *document.Coder) {
	type record struct {
		inode uint64
		lag   int64
	}
	document.Records(x, "arrivals", func(yield func(*record) bool) {
		t.arrivals.Scan(func(inode uint64, lag int64) bool { return yield(&record{inode, lag}) })
	}, func(r *record, x *document.Coder) {
		for x.Fields() {
			document.Number(x, "inode", &r.inode, math.MaxUint64)
			document.Int(x, "after_ms", &r.lag)
		}
	}, func(r *record) error {
		_, twice := t.arrivals.Set(r.inode, r.lag)
		return once(twice)
	})
}
