package tree

import (
	"cmp"
	"math"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxSnapshots is how many snapshots one directory may have.
const MaxSnapshots = 1024

// searchesPerName is how many directories history.shown can look at in the time that it takes to purge one name.
const searchesPerName = 4

// Epoch numbers the time between two snapshots, whichever directories they are of. Taking a snapshot copies
// nothing: it notes the current epoch and begins the next. A record that a snapshot shows is put into the past when
// it is replaced or removed, as ZFS does with the birth times of blocks. Decision 0011 has the reasons.
type Epoch uint32

// present is the epoch from which the tree is seen as it is.
const present Epoch = math.MaxUint32

// Snapshot keeps a directory as it was at the end of an epoch.
type Snapshot struct {
	Name       string // "" for the one that a copy reads from
	Taken      int64  // clock
	Undo       bool   // a hidden snapshot of the root, which the leader takes by default; see undo.go
	id, dir    uint64 // its own ID, and that of the directory
	epoch      Epoch
	attributes dfs.Attributes // of the directory, when the snapshot was taken
}

func (s *Snapshot) bytes() int64 { return recordBytes + int64(len(s.Name)+len(s.attributes)) }

// timedRecord is a record with its lifetime: it was in the tree during the epochs born <= e < died. Functions
// that also visit live records set died to the constant present for those.
type timedRecord struct {
	*Inode
	died Epoch
}

func (f timedRecord) bytes() int64 { return recordBytes + int64(len(f.Name)) + f.rareBytes() }

// history holds the snapshots, and the past: the records that only snapshots still show. A snapshot also shows
// live records that have not changed since, so many methods take the index of those as the parameter live.
type history struct {
	epoch     Epoch                    // the current one
	snapshots ordered.Set[Snapshot]    // by directory and epoch
	past      ordered.Set[timedRecord] // by parent, name and death
	pastDirs  ordered.Set[timedRecord] // the directories in past, by ID and death
	searched  int                      // how many directories history.shown has looked at during this Purge
	bytes     int64                    // of memory that the snapshots and the past take
	lastDeath Epoch                    // the epoch in which a record last went into the past
	sweeps    uint8                    // how many passes over the past are due, including the one under way
	swept     struct {                 // the key in past at which the pass under way resumes
		parent uint64
		name   string
		died   Epoch
	}
}

func newHistory() history {
	return history{
		snapshots: ordered.NewSet(func(a, b Snapshot) bool {
			return cmp.Or(cmp.Compare(a.dir, b.dir), cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.id, b.id)) < 0
		}),
		past: ordered.NewSet(func(a, b timedRecord) bool {
			if a.Parent != b.Parent {
				return a.Parent < b.Parent
			}
			return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.died, b.died)) < 0
		}),
		pastDirs: ordered.NewSet(func(a, b timedRecord) bool {
			return a.ID < b.ID || (a.ID == b.ID && a.died < b.died)
		}),
	}
}

func (h history) copy() history {
	h.snapshots, h.past, h.pastDirs = h.snapshots.Copy(), h.past.Copy(), h.pastDirs.Copy()
	return h
}

// The values of Snapshot.Undo, as arguments of history.of.
const undoSnapshots, ordinarySnapshots = true, false

// of returns the named snapshots of a directory whose Undo equals undo, the oldest first.
func (h *history) of(dir uint64, undo bool) (all []*Snapshot) {
	h.snapshots.Ascend(Snapshot{dir: dir}, func(s Snapshot) bool {
		if s.dir == dir && s.Name != "" && s.Undo == undo {
			all = append(all, new(s))
		}
		return s.dir == dir
	})
	return all
}

func (h *history) named(dir uint64, name string) (found *Snapshot) {
	h.snapshots.Ascend(Snapshot{dir: dir}, func(s Snapshot) bool {
		if s.dir == dir && s.Name == name && name != "" {
			found = new(s)
		}
		return s.dir == dir && found == nil
	})
	return found
}

// endEpoch begins a new epoch. It sets the directory and the epoch of s, so that s shows what a reader sees at top.
func (h *history) endEpoch(top Ref, s *Snapshot) error {
	if h.epoch == present-1 {
		return dfs.Errorf(dfs.TooLarge, "this cluster has used up its %d snapshots and copies of trees", h.epoch)
	}
	s.dir, s.epoch = top.ID, min(top.epoch, h.epoch) // a top inside a snapshot keeps that snapshot's epoch
	h.epoch++
	return nil
}

func (h *history) add(s *Snapshot) (twice bool) {
	h.bytes += s.bytes()
	_, twice = h.snapshots.Set(*s)
	return twice
}

// drop removes a snapshot, and schedules a sweep of the past. Two sweeps are always enough: the one under way,
// which may have passed the snapshot's records already, and one more.
func (h *history) drop(s *Snapshot) {
	h.snapshots.Delete(*s)
	h.bytes -= s.bytes()
	if h.lastDeath > s.epoch { // otherwise no record of the past is recent enough for s to have shown it
		h.sweeps = min(h.sweeps+1, 2)
	}
}

// shown tells whether any snapshot shows a record that was in dir during the epochs from <= e < until. That is
// so if dir, or a directory that was above it at the time, has a snapshot of such an epoch. Directories move,
// so the search climbs through every parent that dir had in that time. It counts its steps in *searched.
func (h *history) shown(live *index, dir uint64, from, until Epoch, searched *int) (found bool) {
	if from >= until || h.snapshots.Len() == 0 {
		return false
	}
	*searched++
	h.snapshots.Ascend(Snapshot{dir: dir, epoch: from}, func(s Snapshot) bool {
		found = s.dir == dir && s.epoch < until
		return false
	})
	if found {
		return true
	}
	// Climb through the present parent, for the epochs since the live record of dir was born.
	now, there := live.dirs.Get(dir)
	if there && h.shown(live, now.Parent, max(from, now.born), until, searched) {
		return true
	}
	if there && now.born <= from { // dir has had no other record in that time
		return false
	}
	// Climb through the parent of each past record of dir, for the epochs in which that record lived.
	key := live.scratch.Get().(*Inode) // pooled: allocating for each name would make Purge wait for the GC
	defer live.scratch.Put(key)
	key.ID = dir
	h.pastDirs.Ascend(timedRecord{Inode: key, died: from + 1}, func(f timedRecord) bool {
		if f.ID != dir || f.born >= until {
			return false
		}
		found = h.shown(live, f.Parent, max(from, f.born), min(until, f.died), searched)
		return !found
	})
	return found
}

// showing calls visit with every snapshot that shows a record that was in dir during the epochs from <= e < until.
// That includes the unnamed snapshots that copies read from. It climbs in the same way as history.shown.
func (h *history) showing(live *index, dir uint64, from, until Epoch, visit func(Snapshot)) {
	if from >= until || h.snapshots.Len() == 0 {
		return
	}
	h.snapshots.Ascend(Snapshot{dir: dir, epoch: from}, func(s Snapshot) bool {
		shows := s.dir == dir && s.epoch < until
		if shows {
			visit(s)
		}
		return shows
	})
	if now, there := live.dirs.Get(dir); there {
		h.showing(live, now.Parent, max(from, now.born), until, visit)
	}
	h.pastDirs.Ascend(timedRecord{Inode: &Inode{ID: dir}, died: from + 1}, func(f timedRecord) bool {
		if f.ID != dir || f.born >= until {
			return false
		}
		h.showing(live, f.Parent, max(from, f.born), min(until, f.died), visit)
		return true
	})
}

// retire puts a record that leaves the tree into the past, if a snapshot shows it, and tells whether it did. If
// so, the caller must retain the record's chunks.
func (h *history) retire(live *index, pages *pageTable, n *Inode) (kept bool) {
	if !h.shown(live, n.Parent, n.born, h.epoch, &h.searched) {
		return false
	}
	n = pages.packed(n)
	pages.retain(n)
	h.addPast(timedRecord{n, h.epoch})
	h.lastDeath = h.epoch
	return true
}

func (h *history) addPast(f timedRecord) (twice bool) {
	if f.Directory {
		h.pastDirs.Set(f)
	}
	h.bytes += f.bytes()
	_, twice = h.past.Set(f)
	return twice
}

// sweep continues the pass over the past for about limit names and chunks. It removes the records that no snapshot
// shows, and returns them, so that the caller can release their chunks.
func (h *history) sweep(live *index, limit int) (unseen []timedRecord) {
	if h.sweeps == 0 {
		return nil
	}
	start := timedRecord{Inode: &Inode{Parent: h.swept.parent, Name: h.swept.name}, died: h.swept.died}
	next := timedRecord{Inode: new(Inode)} // where to resume: zero, the beginning, if this pass reaches the end
	h.past.Ascend(start, func(f timedRecord) bool {
		if limit <= h.searchWork() {
			next = f
			return false
		}
		limit--
		if !h.shown(live, f.Parent, f.born, f.died, &h.searched) {
			unseen = append(unseen, f)
			limit -= f.ChunkCount()
		}
		return true
	})
	h.swept.parent, h.swept.name, h.swept.died = next.Parent, next.Name, next.died
	if reachedEnd := next.died == 0; reachedEnd {
		h.sweeps--
	}
	for _, f := range unseen {
		h.past.Delete(f)
		h.pastDirs.Delete(f)
		h.bytes -= f.bytes()
	}
	return unseen
}

func (f timedRecord) livedIn(e Epoch) bool { return f.born <= e && e < f.died }

// childrenEver is index.Children for the present and the past together, merged by name. A name may come several
// times, once for each record that has had it.
func (h *history) childrenEver(live *index, dir uint64, after string, fn func(timedRecord) bool) {
	// No past record died as late as present, so the cursor begins behind all that have the name after.
	nextPast := h.past.Cursor(timedRecord{Inode: &Inode{Parent: dir, Name: after}, died: present})
	past, morePast := nextPast()
	going := true // fn has not returned false
	visitPastUpTo := func(name string) {
		for going && morePast && past.Parent == dir && past.Name <= name {
			going = fn(past)
			past, morePast = nextPast()
		}
	}
	live.Children(dir, after, func(n *Inode) bool {
		visitPastUpTo(n.Name)
		if going {
			going = fn(timedRecord{Inode: n, died: present})
		}
		return going
	})
	visitPastUpTo(aboveUTF8)
}

// sweepDue tells whether the past may hold what no snapshot shows any more.
func (h *history) sweepDue() bool { return h.sweeps > 0 }

// resetSearchWork begins the count of searchWork.
func (h *history) resetSearchWork() { h.searched = 0 }

// searchWork returns how many names could have been purged in the time that history.shown has taken.
func (h *history) searchWork() int { return h.searched / searchesPerName }

// child returns the inode of the past that had a name in an epoch, or nil.
func (h *history) child(dir uint64, name string, e Epoch) (found *Inode) {
	// Only the first record of that name which died after e can have lived in e.
	h.past.Ascend(timedRecord{Inode: &Inode{Parent: dir, Name: name}, died: e + 1}, func(f timedRecord) bool {
		if f.Parent == dir && f.Name == name && f.born <= e {
			found = f.Inode
		}
		return false
	})
	return found
}
