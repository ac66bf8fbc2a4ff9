package tree

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// copying is the copy of a tree that is under way. It reads from a snapshot without a name, so
// it is of one moment, and writes below the hidden root Staged.
type copying struct {
	id, source uint64 // of that snapshot, and of its directory
	epoch      Epoch
	stack      []copyLevel // the directories that are begun, the deepest last
}

// copyLevel is a directory that is being copied.
type copyLevel struct {
	from, to uint64 // the IDs of the original and of its copy
	after    string // the last name that is done
}

func (c *copying) snapshot() *Snapshot { return &Snapshot{id: c.id, dir: c.source, epoch: c.epoch} }

// copyJobs holds how far each copy of a tree has come. A job in it is replaced and never changed.
type copyJobs struct{ byID ordered.Map[uint64, *copying] }

func newCopyJobs() copyJobs { return copyJobs{ordered.NewMap[uint64, *copying]()} }

func (j copyJobs) copy() copyJobs { return copyJobs{j.byID.Copy()} }

func (j copyJobs) set(c *copying) (replaced bool) {
	_, replaced = j.byID.Set(c.id, c)
	return replaced
}

// resume returns a copy of a job, to advance and then set.
func (j copyJobs) resume(id uint64) *copying {
	old, _ := j.byID.Get(id)
	c := *old
	c.stack = slices.Clone(c.stack)
	return &c
}

func (j copyJobs) complete(id uint64) bool {
	c, ok := j.byID.Get(id)
	return ok && len(c.stack) == 0
}

// end forgets a job and returns the snapshot that it read from; nil when there is no such job.
func (j copyJobs) end(id uint64) *Snapshot {
	if c, ok := j.byID.Delete(id); ok {
		return c.snapshot()
	}
	return nil
}

// duplicate returns a new inode, still in no directory, with the chunks, the time and the
// attributes of n. It retains the chunks; those of owning pages are retained only when it is inserted.
func (t *Tree) duplicate(n *Inode) *Inode {
	c := *t.pages.packed(n)
	c.ID, c.Below = 0, Extent{}
	c.SetVersion(0)
	c.setLinks(false, 0)
	if o := c.getObject(); o != (object{rest: o.rest}) { // a copy is no version, and has no lock
		c.setObject(object{rest: o.rest})
	}
	if t.moment.Clock != 0 && !c.Directory { // below level 6 there is no clock, and no ctime
		c.setCTime(t.moment.Clock)
	}
	if c.Directory && t.StripsCopies && c.Attributes().HasSettings() {
		c.SetAttributes(c.Attributes().Without(dfs.AttrLifecycle))
	}
	t.refs.Retain(c.heldChunks())
	return &c
}

// duplicatePrivate is duplicate for a copy, which as in S3 does not have the ACL of its original.
func (t *Tree) duplicatePrivate(n *Inode) *Inode {
	c := t.duplicate(n)
	if _, has := c.Attributes().Get(dfs.AttrACL); has && t.StripsCopies {
		c.SetAttributes(c.Attributes().Without(dfs.AttrACL))
	}
	return c
}

// Clone adds a copy of a file or of an empty directory at a place that is free. It has the
// chunks, the time and the attributes of the original.
func (t *Tree) Clone(n *Inode, parent uint64, name string) *Inode {
	c := t.duplicatePrivate(n)
	c.Parent, c.Name = parent, name
	t.Add(c)
	return c
}

// CloneTo is Clone for a place that may be taken, or lack parents.
func (t *Tree) CloneTo(n *Inode, at Location, now int64) *Inode {
	c := t.duplicatePrivate(n)
	t.retainPages(c) // n may be what it replaces
	defer t.releasePages(c)
	t.Supersede(at, c, Supersession{Now: now})
	return c
}

// BeginCopy begins to copy a directory, and returns the ID of the job.
func (t *Tree) BeginCopy(source Ref) (uint64, error) {
	if source.snapshotDir {
		return 0, dfs.Errorf(dfs.Invalid, "%s itself cannot be copied; name a snapshot in it", dfs.SnapshotDir)
	}
	s := new(Snapshot)
	if err := t.hold(source, s); err != nil {
		return 0, err
	}
	top := t.Clone(source.Inode, Staged, hiddenName(s.id))
	t.copies.set(&copying{s.id, s.dir, s.epoch, []copyLevel{{from: source.ID, to: top.ID}}})
	return s.id, nil
}

// Staging returns the directory that a job fills, nil when there is no such job, and whether
// it is complete.
func (t *Tree) Staging(job uint64) (top *Inode, complete bool) {
	return t.Child(Staged, hiddenName(job)), t.copies.complete(job)
}

// AdvanceCopy copies about limit names, fewer when they lie deep or have many chunks or attributes.
func (t *Tree) AdvanceCopy(job uint64, limit int) {
	t.AdvanceAdaptedCopy(job, limit, func(n *Inode) *Inode { return n })
}

// AdvanceAdaptedCopy is AdvanceCopy that copies what adapt returns for each original. The walk is depth first.
// Each round takes entries of the deepest directory on the stack, until it meets a subdirectory, uses up the
// limit, or reaches the end of the directory.
func (t *Tree) AdvanceAdaptedCopy(job uint64, limit int, adapt func(original *Inode) *Inode) {
	c := t.copies.resume(job)
	for limit > 0 && len(c.stack) > 0 {
		level := &c.stack[len(c.stack)-1]
		var found []*Inode // only the last of them can be a directory
		done := true
		t.history.everIn(&t.index, level.from, level.after, func(f former) bool {
			// A name can have several records, of different epochs. The job resumes behind a name, so it stops
			// only between names.
			if limit <= 0 && f.Name != level.after {
				done = false
				return false
			}
			if level.after, limit = f.Name, limit-1; f.livedIn(c.epoch) {
				found, done = append(found, f.Inode), !f.Directory
				// As much as a name cost: 4 levels of depth, 64 bytes of attributes and lists, or 8 packed chunks.
				limit -= len(c.stack)/4 + int(f.rareBytes()/64) + f.packedCount()/8
			}
			return done
		})
		for _, n := range found {
			if made := t.Clone(adapt(n), level.to, n.Name); made.Directory {
				c.stack = append(c.stack, copyLevel{from: n.ID, to: made.ID})
			}
		}
		if done {
			c.stack, limit = c.stack[:len(c.stack)-1], limit-1
		}
	}
	t.copies.set(c)
}

// EndCopy ends a job, if there is one, and discards what it has made unless that was moved.
func (t *Tree) EndCopy(job uint64) {
	if top, _ := t.Staging(job); top != nil {
		t.Discard(top)
	}
	if s := t.copies.end(job); s != nil {
		t.history.drop(s)
	}
}
