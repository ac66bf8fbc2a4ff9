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

// searchesPerName is how many directories shown looks at in the time that purging a name takes.
const searchesPerName = 4

// Epoch is the time between two snapshots, of whichever directories. A snapshot is only the
// number of the epoch that it ends. An inode that a snapshot shows is put into the past when it
// is changed, as ZFS does with the birth times of blocks. Decision 0011 has the reasons.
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
	attributes dfs.Attributes // that the directory had
}

func (s *Snapshot) bytes() int64 { return recordBytes + int64(len(s.Name)+len(s.attributes)) }

// former is a record with its lifetime: it was in the tree during the epochs born <= e < died. Functions that
// also visit live records give them the epoch present as died.
type former struct {
	*Inode
	died Epoch
}

func (f former) bytes() int64 { return recordBytes + int64(len(f.Name)) + f.rareBytes() }

// history holds the snapshots, and the inodes that only they still show. A snapshot also shows
// present inodes, so the methods that follow one are given the index.
type history struct {
	epoch     Epoch                 // the current one
	snapshots ordered.Set[Snapshot] // by directory and epoch
	past      ordered.Set[former]   // by parent, name and death
	pastDirs  ordered.Set[former]   // the directories of those, by ID and death
	searched  int                   // directories that shown has looked at during this Purge
	bytes     int64                 // of memory that the snapshots and the past take
	lastDeath Epoch                 // in which a record last went into the past
	sweeps    uint8                 // passes over the past that are due, the one under way included
	swept     struct {              // where that pass goes on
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
		past: ordered.NewSet(func(a, b former) bool {
			if a.Parent != b.Parent {
				return a.Parent < b.Parent
			}
			return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(a.died, b.died)) < 0
		}),
		pastDirs: ordered.NewSet(func(a, b former) bool { return a.ID < b.ID || a.ID == b.ID && a.died < b.died }),
	}
}

func (h history) copy() history {
	h.snapshots, h.past, h.pastDirs = h.snapshots.Copy(), h.past.Copy(), h.pastDirs.Copy()
	return h
}

// of returns the named snapshots of a directory, the oldest first: those for undo, or the others.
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

// endEpoch begins a new epoch. It sets the directory and the epoch of s, so that s shows what a reader sees at
// top.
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
	if h.lastDeath > s.epoch { // else it has shown nothing of the past
		h.sweeps = min(h.sweeps+1, 2)
	}
}

// shown tells whether any snapshot shows a record that was in dir during the epochs from <= e < until. That is
// so if dir, or a directory that was above it at the time, has a snapshot of such an epoch. Directories move,
// so shown climbs through every parent that dir had in that time. It adds the directories that it looks at to
// searched.
func (h *history) shown(live *index, dir uint64, from, until Epoch, searched *int) (found bool) {
	if from >= until || h.snapshots.Len() == 0 {
		return false
	}
	*searched++
	h.snapshots.Ascend(Snapshot{dir: dir, epoch: from}, func(s Snapshot) bool {
		found = s.dir == dir && s.epoch < until
		return false
	})
	now, there := live.dirs.Get(dir)
	if found || there && h.shown(live, now.Parent, max(from, now.born), until, searched) {
		return true
	}
	if there && now.born <= from { // dir has had no other record in that time
		return false
	}
	key := live.keys.Get().(*Inode) // pooled: allocating for each name would make Purge wait for the GC
	defer live.keys.Put(key)
	key.ID = dir
	h.pastDirs.Ascend(former{key, from + 1}, func(f former) bool {
		if f.ID != dir || f.born >= until {
			return false
		}
		found = h.shown(live, f.Parent, max(from, f.born), min(until, f.died), searched)
		return !found
	})
	return found
}

// showing is like shown, but calls visit with every such snapshot, including the unnamed ones that copies read
// from.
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
	h.pastDirs.Ascend(former{&Inode{ID: dir}, from + 1}, func(f former) bool {
		if f.ID != dir || f.born >= until {
			return false
		}
		h.showing(live, f.Parent, max(from, f.born), min(until, f.died), visit)
		return true
	})
}

// retire keeps an inode that leaves the tree, if a snapshot shows it. The caller then retains
// its chunks.
func (h *history) retire(live *index, pages *pageTable, n *Inode) (kept bool) {
	if !h.shown(live, n.Parent, n.born, h.epoch, &h.searched) {
		return false
	}
	n = pages.packed(n)
	pages.retain(n)
	h.addFormer(former{n, h.epoch})
	h.lastDeath = h.epoch
	return true
}

func (h *history) addFormer(f former) (twice bool) {
	if f.Directory {
		h.pastDirs.Set(f)
	}
	h.bytes += f.bytes()
	_, twice = h.past.Set(f)
	return twice
}

// sweep goes on through the past for about limit names and chunks, and drops what no snapshot
// shows. The caller releases the chunks of what is returned.
func (h *history) sweep(live *index, limit int) (unseen []former) {
	if h.sweeps == 0 {
		return nil
	}
	next := former{Inode: new(Inode)}
	h.past.Ascend(former{&Inode{Parent: h.swept.parent, Name: h.swept.name}, h.swept.died}, func(f former) bool {
		if limit <= h.searchWork() {
			next = f
			return false
		}
		if limit--; !h.shown(live, f.Parent, f.born, f.died, &h.searched) {
			unseen, limit = append(unseen, f), limit-f.ChunkCount()
		}
		return true
	})
	// next stays zero if the pass has reached the end. The following pass then starts from the beginning.
	if h.swept.parent, h.swept.name, h.swept.died = next.Parent, next.Name, next.died; next.died == 0 {
		h.sweeps--
	}
	for _, f := range unseen {
		h.past.Delete(f)
		h.pastDirs.Delete(f)
		h.bytes -= f.bytes()
	}
	return unseen
}

func (f former) livedIn(e Epoch) bool { return f.born <= e && e < f.died }

// everIn is index.Children for the present and the past together, merged by name. A name may come several
// times, once for each record that has had it.
func (h *history) everIn(live *index, dir uint64, after string, fn func(former) bool) {
	next, going := h.past.Cursor(former{&Inode{Parent: dir, Name: after}, present}), true
	past, more := next()
	upTo := func(name string) {
		for ; going && more && past.Parent == dir && past.Name <= name; past, more = next() {
			going = fn(past)
		}
	}
	live.Children(dir, after, func(n *Inode) bool {
		upTo(n.Name)
		going = going && fn(former{n, present})
		return going
	})
	upTo("\xff") // above all UTF-8
}

// sweepDue tells whether the past may hold what no snapshot shows any more.
func (h *history) sweepDue() bool { return h.sweeps > 0 }

// resetSearchWork begins the count of searchWork.
func (h *history) resetSearchWork() { h.searched = 0 }

// searchWork returns how many names could have been purged in the time that shown has taken.
func (h *history) searchWork() int { return h.searched / searchesPerName }

// child returns the inode of the past that had a name in an epoch, or nil.
func (h *history) child(dir uint64, name string, e Epoch) (found *Inode) {
	h.past.Ascend(former{&Inode{Parent: dir, Name: name}, e + 1}, func(f former) bool {
		if f.Parent == dir && f.Name == name && f.born <= e {
			found = f.Inode
		}
		return false
	})
	return found
}
