package tree

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// copying is the copy of a tree that is under way. It reads from a snapshot without a name, so
// it is of one moment, and writes below the hidden root Staged.
type copying struct {
	id, source uint64 // of that snapshot, and of its directory
	epoch      Epoch
	stack      []copyLevel // the directories that are begun, the deepest last
}

type copyLevel struct {
	from, to uint64
	after    string // the last name that is done
}

func (c *copying) snapshot() *Snapshot { return &Snapshot{id: c.id, dir: c.source, epoch: c.epoch} }

// Clone adds a copy of a file or of an empty directory at a place that is free. It has the
// chunks, the time and the attributes of the original.
func (t *Tree) Clone(n *Inode, parent uint64, name string) *Inode {
	c := *n
	c.Parent, c.Name, c.Below = parent, name, Extent{}
	c.SetVersion(0)
	t.refs.Retain(c.Chunks())
	t.Add(&c)
	return &c
}

// BeginCopy begins to copy a directory, and returns the ID of the job.
func (t *Tree) BeginCopy(source Ref) (uint64, error) {
	if source.shelf {
		return 0, dfs.Errorf(dfs.Invalid, "%s itself cannot be copied; name a snapshot in it", dfs.SnapshotDir)
	}
	s := new(Snapshot)
	if err := t.hold(source, s); err != nil {
		return 0, err
	}
	top := t.Clone(source.Inode, Staged, hiddenName(s.id))
	t.copies.Set(s.id, &copying{s.id, s.dir, s.epoch, []copyLevel{{from: source.ID, to: top.ID}}})
	return s.id, nil
}

// Staging returns the directory that a job fills, nil when there is no such job, and whether
// it is complete.
func (t *Tree) Staging(job uint64) (top *Inode, complete bool) {
	c, ok := t.copies.Get(job)
	return t.Child(Staged, hiddenName(job)), ok && len(c.stack) == 0
}

// AdvanceCopy copies about limit names, fewer when they lie deep or have many chunks or attributes.
func (t *Tree) AdvanceCopy(job uint64, limit int) {
	old, _ := t.copies.Get(job)
	c := *old
	c.stack = slices.Clone(c.stack)
	for limit > 0 && len(c.stack) > 0 {
		level := &c.stack[len(c.stack)-1]
		var found []*Inode // a directory is the last
		done := true
		t.everIn(level.from, level.after, func(f former) bool {
			if limit <= 0 && f.Name != level.after {
				done = false
				return false
			}
			if level.after, limit = f.Name, limit-1; f.livedIn(c.epoch) {
				found, done = append(found, f.Inode), !f.Directory
				limit -= len(c.stack)/4 + int(f.rareBytes()/64)
			}
			return done
		})
		for _, n := range found {
			if made := t.Clone(n, level.to, n.Name); made.Directory {
				c.stack = append(c.stack, copyLevel{from: n.ID, to: made.ID})
			}
		}
		if done {
			c.stack, limit = c.stack[:len(c.stack)-1], limit-1
		}
	}
	t.copies.Set(job, &c)
}

// EndCopy ends a job, if there is one, and discards what it has made unless that was moved.
func (t *Tree) EndCopy(job uint64) {
	if top, _ := t.Staging(job); top != nil {
		t.Discard(top)
	}
	if c, ok := t.copies.Delete(job); ok {
		t.dropSnapshot(c.snapshot())
	}
}
