package tree

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/internal/ordered"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// copyJob is a copy of a directory tree that is under way. It reads from a snapshot without a name, so
// that the copy shows a single moment, and writes below the hidden root Staged.
type copyJob struct {
	id, source uint64      // the ID of the job and of its snapshot; the ID of the directory that is copied
	epoch      Epoch       // of the snapshot
	stack      []copyLevel // the directories that are begun, the deepest last; empty when the job is complete
}

// copyLevel is a directory that is being copied.
type copyLevel struct {
	from, to uint64 // the IDs of the original and of its copy
	after    string // the last name that is done
}

func (c *copyJob) snapshot() *Snapshot { return &Snapshot{id: c.id, dir: c.source, epoch: c.epoch} }

// copyJobs holds how far each copy of a tree has come. A job in it is replaced and never changed.
type copyJobs struct{ byID ordered.Map[uint64, *copyJob] }

func newCopyJobs() copyJobs { return copyJobs{ordered.NewMap[uint64, *copyJob]()} }

func (j copyJobs) copy() copyJobs { return copyJobs{j.byID.Copy()} }

func (j copyJobs) set(c *copyJob) (replaced bool) {
	_, replaced = j.byID.Set(c.id, c)
	return replaced
}

// resume returns a copy of a job, to advance and then set.
func (j copyJobs) resume(id uint64) *copyJob {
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

// duplicate returns a new inode, still in no directory, with the chunks, the time and the attributes of n.
// It retains the chunks, except those that owning pages hold: inserting the inode retains its pages.
func (t *Tree) duplicate(n *Inode) *Inode {
	c := *t.pages.packed(n)
	c.ID, c.Below = 0, Extent{}
	c.SetVersion(0)
	c.clearLinks()
	onlyKey := object{slashRest: c.getObject().slashRest} // a copy is no version, and has no lock
	if c.getObject() != onlyKey {
		c.setObject(onlyKey)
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
	t.retainPages(c) // the copy may replace n itself, which would release the pages that they share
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
	if err := t.addSnapshot(source, s); err != nil {
		return 0, err
	}
	top := t.Clone(source.Inode, Staged, hiddenName(s.id))
	t.copies.set(&copyJob{id: s.id, source: s.dir, epoch: s.epoch, stack: []copyLevel{{from: source.ID, to: top.ID}}})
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

// AdvanceAdaptedCopy is like AdvanceCopy, but copies what adapt returns for each original. The walk is depth first.
// Each round takes entries of the deepest directory on the stack, until it meets a subdirectory, uses up the
// limit, or reaches the end of the directory.
func (t *Tree) AdvanceAdaptedCopy(job uint64, limit int, adapt func(original *Inode) *Inode) {
	c := t.copies.resume(job)
	for limit > 0 && len(c.stack) > 0 {
		level := &c.stack[len(c.stack)-1]
		var originals []*Inode // only the last of them can be a directory
		stoppedEarly := false
		t.history.childrenEver(&t.index, level.from, level.after, func(f timedRecord) bool {
			// A name can have several records, of different epochs. The job resumes behind a name, so the limit
			// stops it only between names.
			if limit <= 0 && f.Name != level.after {
				stoppedEarly = true
				return false
			}
			level.after = f.Name
			limit--
			if !f.livedIn(c.epoch) { // the snapshot does not show this record
				return true
			}
			originals = append(originals, f.Inode)
			// Each of these costs as much as a name: 4 levels of depth, 64 bytes of attributes and lists, and
			// 8 packed chunks.
			limit -= len(c.stack)/4 + int(f.rareBytes()/64) + f.packedCount()/8
			stoppedEarly = f.Directory // the next round descends into it
			return !stoppedEarly
		})
		for _, n := range originals {
			clone := t.Clone(adapt(n), level.to, n.Name)
			if clone.Directory {
				c.stack = append(c.stack, copyLevel{from: n.ID, to: clone.ID})
			}
		}
		if !stoppedEarly { // the directory is done
			c.stack = c.stack[:len(c.stack)-1]
			limit--
		}
	}
	t.copies.set(c)
}

// EndCopy ends a job, if there is one. It discards the copy, unless the copy has been moved out of Staged.
func (t *Tree) EndCopy(job uint64) {
	if top, _ := t.Staging(job); top != nil {
		t.Discard(top)
	}
	if s := t.copies.end(job); s != nil {
		t.history.drop(s)
	}
}
