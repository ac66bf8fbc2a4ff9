package tree

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Validate checks a tree that was read from a snapshot of the state. It makes sure that every way up ends at the
// root or a hidden root, that IDs are unique, that the tables agree with the inodes, and that check accepts each
// inode of the present and the past.
func (t *Tree) Validate(check func(*Inode) error) error {
	var fault error
	ids := make([]uint64, 0, t.Len())
	t.Scan(func(n *Inode) bool {
		if t.links.first(n) == n { // hard links share an ID, which counts once
			ids = append(ids, n.ID)
		}
		fault = t.validateInode(n)
		if fault == nil {
			fault = check(n)
		}
		return fault == nil
	})
	if fault != nil {
		return fault
	}
	slices.Sort(ids)
	if len(slices.Compact(ids)) != len(ids) {
		return errors.New("two inodes share an ID")
	}
	err := cmp.Or(t.findCycle(), t.trash.validate(&t.index), t.history.validateSnapshots(&t.index),
		t.validateCopies(), t.links.validate())
	if err != nil {
		return err
	}
	return t.history.validatePast(&t.index, check)
}

func (t *Tree) validateInode(n *Inode) error {
	if _, ok := t.DirectoryByID(n.Parent); !ok && !isHiddenRoot(n.Parent) {
		return fmt.Errorf("inode %d is in directory %d, which is not there", n.ID, n.Parent)
	}
	if n.Parent == Trash && t.trash.get(n.Name) == nil {
		return fmt.Errorf("inode %d is in the trash, and nothing says where it came from", n.ID)
	}
	validID := n.ID > Discarded && n.ID < t.NextID
	validVersion := max(n.Version(), n.Layout()) < t.NextID
	if !validID || !validVersion || n.born > t.history.epoch {
		return fmt.Errorf("inode %d is not within the counter", n.ID)
	}
	// Only a measured tree uses Below: in directories, and with KeepsCTime for the ctime of files.
	usesBelow := t.measured && (n.Directory || t.KeepsCTime)
	if n.Below != (Extent{}) && !usesBelow {
		return fmt.Errorf("inode %d has something below it that it cannot have", n.ID)
	}
	if n.Directory && len(n.Chunks()) > 0 {
		return fmt.Errorf("directory %d has chunks", n.ID)
	}
	return t.validateObject(n)
}

// validateCopies makes sure that each job finds its snapshot and the directories that it fills.
func (t *Tree) validateCopies() error {
	for id, c := range t.copies.byID.Scan {
		_, hasSnapshot := t.history.snapshots.Get(*c.snapshot())
		fillsElsewhere := slices.ContainsFunc(c.stack, func(level copyLevel) bool {
			_, root := t.whereabouts(level.to)
			return root != Staged
		})
		top, _ := t.Staging(id)
		if !hasSnapshot || fillsElsewhere || top == nil {
			return fmt.Errorf("copy %d has lost its source or its target", id)
		}
	}
	return nil
}

// findCycle looks for directories that lie in themselves. It walks up from
// each directory to one that is known to end at the top.
func (ix *index) findCycle() error {
	good := map[uint64]bool{Root: true}
	var fault error
	ix.dirs.Scan(func(id uint64, _ *Inode) bool {
		var way []uint64
		for !good[id] {
			if len(way) > ix.dirs.Len() { // more steps than directories: the walk has looped
				fault = fmt.Errorf("directory %d lies in itself", id)
				return false
			}
			way = append(way, id)
			dir, ok := ix.dirs.Get(id)
			if !ok { // a hidden root
				break
			}
			id = dir.Parent
		}
		for _, passed := range way {
			good[passed] = true
		}
		return true
	})
	return fault
}

func (h *history) validateSnapshots(live *index) error {
	for s := range h.snapshots.Scan {
		_, dirExists := live.dirs.Get(s.dir)
		epochEnded := s.epoch < h.epoch
		// The unnamed snapshot of a copy may outlive its directory.
		validName := s.Name == "" || (dirExists && dfs.CheckName(s.Name) == nil)
		validUndo := !s.Undo || (s.dir == Root && dfs.IsUndoSnapshot(s.Name))
		if !epochEnded || !s.attributes.Valid() || !validName || !validUndo {
			return fmt.Errorf("snapshot %d of directory %d cannot have been taken", s.id, s.dir)
		}
	}
	return nil
}

// validatePast makes sure that each record of the past has a possible lifetime, and that check accepts it. It also
// makes sure that no directory was in two places at once, or in itself: history.shown would never end on a cycle.
func (h *history) validatePast(live *index, check func(*Inode) error) error {
	for f := range h.past.Scan {
		if f.born >= f.died || f.died > h.epoch {
			return fmt.Errorf("inode %d is said to have lived from epoch %d until %d", f.ID, f.born, f.died)
		}
		if err := check(f.Inode); err != nil {
			return err
		}
	}
	if h.pastDirs.Len() == 0 {
		return nil
	}
	// reachesTop tells whether the way up from n ends, in the epoch in which n was born. Checking the births is
	// enough, because a cycle is complete in the epoch in which its youngest member was born.
	reachesTop := func(n *Inode) bool {
		born := n.born
		for steps := live.dirs.Len() + h.pastDirs.Len(); n != nil && steps >= 0; steps-- {
			n = h.directoryIn(live, n.Parent, born)
		}
		return n == nil
	}
	previous := timedRecord{Inode: new(Inode)}
	for f := range h.pastDirs.Scan { // by ID and death
		now, exists := live.dirs.Get(f.ID)
		overlapsPresent := exists && now.born < f.died
		overlapsPrevious := previous.ID == f.ID && f.born < previous.died
		if overlapsPresent || overlapsPrevious || !reachesTop(f.Inode) {
			return fmt.Errorf("directory %d was in two places at once, or in itself", f.ID)
		}
		previous = f
	}
	for id, dir := range live.dirs.Scan {
		if !reachesTop(dir) {
			return fmt.Errorf("directory %d was in itself", id)
		}
	}
	return nil
}

// directoryIn returns a directory as it was in an epoch; nil when that is not kept.
func (h *history) directoryIn(live *index, id uint64, e Epoch) (dir *Inode) {
	if now, there := live.dirs.Get(id); there && now.born <= e {
		return now
	}
	// Only the first record of the directory that died after e can have lived in e.
	h.pastDirs.Ascend(timedRecord{Inode: &Inode{ID: id}, died: e + 1}, func(f timedRecord) bool {
		if f.ID == id && f.livedIn(e) {
			dir = f.Inode
		}
		return false
	})
	return dir
}
