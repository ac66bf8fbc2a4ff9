package tree

import (
	"cmp"
	"math"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxSnapshots is how many snapshots one directory may have.
const MaxSnapshots = 1024

// searchesPerName is how many directories shown looks at in the time that purging a name takes.
const searchesPerName = 4

// Epoch is the time between two snapshots, of whichever directories. A snapshot is only the
// number of the epoch that it ends. An inode that a snapshot shows is put into the past when it
// is changed, as ZFS does with the birth times of blocks. Decision 0031 has the reasons.
type Epoch uint32

// present is the epoch from which the tree is seen as it is.
const present Epoch = math.MaxUint32

// Snapshot keeps a directory as it was at the end of an epoch.
type Snapshot struct {
	Name       string // "" for the one that a copy reads from
	Taken      int64  // clock
	id, dir    uint64
	epoch      Epoch
	attributes dfs.Attributes // that the directory had
}

func (s *Snapshot) bytes() int64 { return recordBytes + int64(len(s.Name)+len(s.attributes)) }

// former is an inode that was in the tree from its birth until before the epoch died.
type former struct {
	*Inode
	died Epoch
}

func (f former) bytes() int64 { return recordBytes + int64(len(f.Name)) + f.rareBytes() }

// history is the snapshots, and what only they still show.
type history struct {
	epoch     Epoch
	snapshots ordered.Set[Snapshot] // by directory and epoch
	past      ordered.Set[former]   // by parent, name and death
	pastDirs  ordered.Set[former]   // the directories of those, by ID and death
	searched  int                   // directories that shown has looked at during this Purge
	lastDeath Epoch
	sweeps    uint8    // passes over the past that are due, the one under way included
	swept     struct { // where that pass goes on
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

// Snapshots returns those of a directory, the oldest first.
func (h *history) Snapshots(dir uint64) (all []*Snapshot) {
	h.snapshots.Ascend(Snapshot{dir: dir}, func(s Snapshot) bool {
		if s.dir == dir && s.Name != "" {
			all = append(all, new(s))
		}
		return s.dir == dir
	})
	return all
}

func (h *history) snapshot(dir uint64, name string) *Snapshot {
	for _, s := range h.Snapshots(dir) {
		if s.Name == name {
			return s
		}
	}
	return nil
}

// TakeSnapshot keeps a directory as it is, in the same time whatever its size.
func (t *Tree) TakeSnapshot(path dfs.Path, name string, now int64) error {
	dir, err := t.Directory(path)
	switch bad := dfs.CheckName(name); {
	case bad != nil:
		return dfs.Errorf(dfs.Invalid, "%.80q cannot name a snapshot, which is called like a file: %w", name, bad)
	case err != nil:
		return err
	case t.Child(dir.ID, dfs.SnapshotDir) != nil:
		return dfs.Errorf(dfs.Conflict, "something in %s is called %s and would hide the snapshots; rename it first", path, dfs.SnapshotDir)
	case t.snapshot(dir.ID, name) != nil:
		return dfs.Errorf(dfs.Exists, "%s has a snapshot %q already; choose another name", path, name)
	case len(t.Snapshots(dir.ID)) >= MaxSnapshots:
		return dfs.Errorf(dfs.TooLarge, "%s has %d snapshots, which is as many as can be; remove one first", path, MaxSnapshots)
	}
	s := &Snapshot{Name: name, Taken: now, attributes: dir.Attributes()}
	if err = t.hold(Ref{Inode: dir, epoch: present}, s); err == nil {
		t.charge(s.dir, dfs.Usage{Snapshots: 1})
	}
	return err
}

// hold makes s a snapshot of a directory as the reader of top sees it.
func (t *Tree) hold(top Ref, s *Snapshot) error {
	if t.epoch == present-1 {
		return dfs.Errorf(dfs.TooLarge, "this cluster has used up its %d snapshots and copies of trees", t.epoch)
	}
	s.id, s.dir, s.epoch = t.NewID(), top.ID, min(top.epoch, t.epoch)
	t.epoch++
	t.snapshots.Set(*s)
	t.rareBytes += s.bytes()
	return nil
}

// DeleteSnapshot ends a snapshot at once. Purge releases what only it has held.
func (t *Tree) DeleteSnapshot(path dfs.Path, name string) error {
	dir, err := t.Directory(path)
	if err != nil {
		return err
	}
	s := t.snapshot(dir.ID, name)
	if s == nil {
		return dfs.Errorf(dfs.NotFound, "%s has no snapshot %.80q; 'dfs snapshot ls' lists them", path, name)
	}
	t.charge(s.dir, dfs.Usage{Snapshots: -1})
	t.dropSnapshot(s)
	return nil
}

func (t *Tree) dropSnapshot(s *Snapshot) {
	t.snapshots.Delete(*s)
	t.rareBytes -= s.bytes()
	if t.lastDeath > s.epoch { // else it has shown nothing of the past
		t.sweeps = min(t.sweeps+1, 2)
	}
}

// shown tells whether a snapshot shows what was in a directory from one epoch until before
// another. It follows each place that the directory had in that time, and counts them.
func (t *Tree) shown(dir uint64, from, until Epoch, searched *int) (found bool) {
	if from >= until || t.snapshots.Len() == 0 {
		return false
	}
	*searched++
	t.snapshots.Ascend(Snapshot{dir: dir, epoch: from}, func(s Snapshot) bool {
		found = s.dir == dir && s.epoch < until
		return false
	})
	now, there := t.dirs.Get(dir)
	if found || there && t.shown(now.Parent, max(from, now.born), until, searched) {
		return true
	}
	if there && now.born <= from {
		return false
	}
	key := t.keys.Get().(*Inode) // garbage for each name would have Purge wait for the collector
	defer t.keys.Put(key)
	key.ID = dir
	t.pastDirs.Ascend(former{key, from + 1}, func(f former) bool {
		if f.ID != dir || f.born >= until {
			return false
		}
		found = t.shown(f.Parent, max(from, f.born), min(until, f.died), searched)
		return !found
	})
	return found
}

// retire keeps an inode that leaves the tree, if a snapshot shows it.
func (t *Tree) retire(n *Inode) {
	if t.shown(n.Parent, n.born, t.epoch, &t.searched) {
		t.refs.Retain(n.Chunks())
		t.addFormer(former{n, t.epoch})
		t.lastDeath = t.epoch
	}
}

func (t *Tree) addFormer(f former) (twice bool) {
	if f.Directory {
		t.pastDirs.Set(f)
	}
	t.rareBytes += f.bytes()
	_, twice = t.past.Set(f)
	return twice
}

// sweep goes on through the past for about limit names and chunks, and drops what no snapshot
// shows.
func (t *Tree) sweep(limit int) {
	if t.sweeps == 0 {
		return
	}
	var unseen []former
	next := former{Inode: new(Inode)}
	t.past.Ascend(former{&Inode{Parent: t.swept.parent, Name: t.swept.name}, t.swept.died}, func(f former) bool {
		if limit <= t.searched/searchesPerName {
			next = f
			return false
		}
		if limit--; !t.shown(f.Parent, f.born, f.died, &t.searched) {
			unseen, limit = append(unseen, f), limit-len(f.Chunks())
		}
		return true
	})
	if t.swept.parent, t.swept.name, t.swept.died = next.Parent, next.Name, next.died; next.died == 0 {
		t.sweeps--
	}
	for _, f := range unseen {
		t.past.Delete(f)
		t.pastDirs.Delete(f)
		t.rareBytes -= f.bytes()
		t.DiscardContent(f.Inode)
	}
}
