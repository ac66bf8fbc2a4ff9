package tree

import (
	"errors"
	"math"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Change says that what a reader has cached of an inode is outdated.
type Change struct {
	Inode uint64 // 0 for everything: a directory that is not empty has left its name
	Dir   uint64 // whose readers it concerns
}

// Moment is the command that is being applied, from level 6 on. With the zero Moment a tree keeps
// no times but Inode.MTime, and notes no changes.
type Moment struct {
	Clock   int64
	Changes *[]Change // collects what the command outdates; nil for none
	Owners  Owners    // nil for none
}

// At sets the Moment of the changes that follow.
func (t *Tree) At(m Moment) { t.moment = m }

// record adds a Change to the current Moment, unless dir is a hidden root.
func (t *Tree) record(inode, dir uint64) {
	if changes := t.moment.Changes; changes != nil && !isHiddenRoot(dir) {
		*changes = append(*changes, Change{inode, dir})
	}
}

// A file has nothing below it, so the four bytes of Below hold how long after MTime it was changed
// last: 30 bits that count units, and 2 bits that choose a unit of 1, 16, 256 or 4096 ms.
const lagBits = 30

// CTime returns the clock of the last change of a file, of any kind.
func (n *Inode) CTime() int64 {
	if n.Directory {
		return n.MTime
	}
	lag := uint32(n.Below.Names)<<16 | uint32(n.Below.Bytes)
	return n.MTime + int64(lag&(1<<lagBits-1))<<(4*(lag>>lagBits)) // the units times 16 to the power of the top two bits
}

// setCTime is for a file that is in no tree. It rounds up, so that no change seems older than it is.
func (n *Inode) setCTime(clock int64) {
	units, scale := max(0, clock-n.MTime), uint32(0)
	for ; units >= 1<<lagBits && scale < 3; scale++ {
		units = (units + 15) / 16 // the next larger unit, rounded up
	}
	lag := scale<<lagBits | uint32(min(units, 1<<lagBits-1))
	n.Below = Extent{uint16(lag >> 16), uint16(lag)}
}

// Depth returns how far the tree reaches below n.
func (n *Inode) Depth() Extent {
	if !n.Directory {
		return Extent{}
	}
	return n.Below
}

// DirTimes are the clocks of a directory; 0 for what has not happened. They are kept beside its
// record, whose MTime stays the time at which it was made: the ages of buckets and of multipart
// uploads go by that, and a snapshot need not keep the record for each new name in it.
type DirTimes struct {
	Modified int64 // a name in it has changed, since dfs.AttrMTime was set
	Changed  int64 // any change
}

type dirTimes struct{ ordered.Map[uint64, DirTimes] }

// TimesOf returns the times of a directory in the present.
func (t *Tree) TimesOf(dir uint64) DirTimes {
	times, _ := t.times.Get(dir)
	return times
}

// Subdirectories returns how many directories lie directly in one.
func (ix *index) Subdirectories(dir uint64) int {
	count, _ := ix.subdirs.Get(dir)
	return count
}

func (ix *index) countSubdirectory(n *Inode, by int) {
	if !n.Directory {
		return
	}
	if count := ix.Subdirectories(n.Parent) + by; count == 0 {
		ix.subdirs.Delete(n.Parent)
	} else {
		ix.subdirs.Set(n.Parent, count)
	}
}

// namesChanged stamps a directory in which a name has come, gone or changed its meaning.
func (t *Tree) namesChanged(dir uint64) {
	if now := t.moment.Clock; now != 0 && !isHiddenRoot(dir) {
		t.times.Set(dir, DirTimes{now, now})
		t.record(dir, dir)
	}
}

// stampChange gives changed, which is about to replace old, a new ctime.
func (t *Tree) stampChange(old, changed *Inode) {
	switch now := t.moment.Clock; {
	case now == 0: // the zero Moment keeps no times
	case !old.Directory:
		changed.setCTime(now)
		t.keepArrival(old, changed)
	default:
		times := t.TimesOf(old.ID)
		before, _ := old.Attributes().Get(dfs.AttrMTime)
		if after, set := changed.Attributes().Get(dfs.AttrMTime); set && after != before {
			times.Modified = 0 // the time that was set shows again
		}
		t.times.Set(old.ID, DirTimes{times.Modified, now})
		t.record(old.ID, old.ID)
	}
}

// TimeWasSet is called when dfs.AttrMTime is set, even to the same value. A directory then shows that attribute
// again, instead of DirTimes.Modified. A file no longer shows it as an imported time (see modified.go).
func (t *Tree) TimeWasSet(n *Inode) {
	if _, hasETag := n.Attributes().Get(dfs.AttrETag); hasETag && !n.Directory {
		t.showArrival(n)
	}
	if t.moment.Clock != 0 && n.Directory {
		t.times.Set(n.ID, DirTimes{Changed: t.moment.Clock})
		t.record(n.ID, n.ID)
	}
}

// leaving is called before a record loses its name. It stamps the parent, remembers the permissions of a
// directory (see parents.go), and outdates everything that readers have cached if that directory is not empty.
func (t *Tree) leaving(n *Inode) {
	t.recordRemoved(n)
	if t.namesChanged(n.Parent); t.moment.Changes != nil && n.Directory && t.firstChild(n.ID) != nil {
		t.record(0, n.Parent) // 0 stands for all inodes
	}
}

// arriving stamps what is about to get a name, and returns its record.
func (t *Tree) arriving(n *Inode) *Inode {
	if t.moment.Clock == 0 || n.ID == 0 { // no times are kept, or n is new and has no old name
		return n
	}
	n = t.Child(n.Parent, n.Name) // what it replaces may have been another of its names
	t.leaving(n)
	changed := *n
	t.Modify(n, &changed)
	t.resetArrival(n)
	return t.Child(n.Parent, n.Name)
}

// AddUnlinked adds a file that has no name. The caller pins it.
func (t *Tree) AddUnlinked(n *Inode) {
	n.Parent, n.Name = Unlinked, hiddenName(t.NextID)
	t.Link(n)
}

// CodeTimes writes the times of directories into a snapshot, or reads them after the inodes.
func (t *Tree) CodeTimes(x *document.Coder) {
	type record struct {
		dir uint64
		DirTimes
	}
	document.Records(x, "directory_times", func(yield func(*record) bool) {
		t.times.Scan(func(dir uint64, times DirTimes) bool { return yield(&record{dir, times}) })
	}, func(r *record, x *document.Coder) {
		for x.Fields() {
			document.Number(x, "directory", &r.dir, math.MaxUint64)
			document.SomeInt(x, "modified_ms", &r.Modified)
			document.Int(x, "changed_ms", &r.Changed)
		}
	}, func(r *record) error {
		if _, ok := t.DirectoryByID(r.dir); !ok {
			return errors.New("its directory is not there")
		}
		_, twice := t.times.Set(r.dir, r.DirTimes)
		return once(twice)
	})
}
