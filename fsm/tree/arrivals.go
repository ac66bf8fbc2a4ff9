package tree

import (
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
)

// Lifecycle rules count the age of an object from its arrival: the time at which it got its content and its key.
// MTime is not that time, because copies and moves keep the MTime. They do set the ctime, so by default a file's
// arrival is its ctime. The table Tree.arrivals holds the exceptions, each as milliseconds after the inode's MTime:
//
//   - For a file whose ctime has advanced for another reason, such as new tags, it holds the true arrival.
//   - For a directory it holds the last move, which gave new keys to all files below the directory.
//
// A file without an entry may look younger than it is, but never older.

// arrivalSlack is a time in milliseconds. A file that is changed this soon after a write gets no entry in the table.
// Most files have their mode and time set right after they are written, and would otherwise all need an entry.
const arrivalSlack = 10 * 60 * 1000

// ownArrival returns the arrival of n itself, without regard to moves of the directories above it.
func (t *Tree) ownArrival(n *Inode) int64 {
	if lag, ok := t.arrivals.Get(n.ID); ok {
		return n.MTime + lag
	}
	return n.CTime()
}

// Arrival returns the clock since which n has had its content, and its key relative to the directory top.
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
	if t.DatesObjects && (usedByS3(old) || usedByS3(changed)) {
		slack = 0 // the arrival is the object's Last-Modified, which new tags or a lock must not change at all
	}
	switch {
	case changed.MTime != old.MTime:
		t.arrivals.Delete(old.ID)
	case t.KeepsOrigins && t.moment.Clock-old.MTime > slack:
		t.arrivals.Set(old.ID, t.ownArrival(old)-old.MTime)
	}
	if goesBack { // Last-Modified must not go back to an earlier, imported time
		t.showArrival(changed)
	}
}

// resetArrival makes the current command the arrival of an inode that gets a new name. The caller has advanced the
// ctime, so a file only has to lose its entry in the table.
func (t *Tree) resetArrival(n *Inode) {
	if n.Directory && t.KeepsOrigins {
		t.arrivals.Set(n.ID, t.moment.Clock-n.MTime)
	} else {
		t.arrivals.Delete(n.ID)
	}
	if n.Directory || !t.DatesObjects {
		return
	}
	// An imported file shows its imported time while its arrival equals its MTime (modified.go). A move must end
	// that, even if it comes in the same millisecond as the commit.
	if _, imported := importedTime(n); imported && t.moment.Clock == n.MTime {
		t.arrivals.Set(n.ID, 1)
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
		return rejectDuplicate(twice)
	})
}
