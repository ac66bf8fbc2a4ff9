//go:build linux

package delegation

import (
	"fmt"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// workIn changes names in some directories in turn, for long enough to earn a delegation.
func (w *world) workIn(dirs ...uint64) Status {
	for range 4 * defaultAskAfter {
		for _, dir := range dirs {
			w.create(w.place(dir, "probe"), inodes.OperationMkdir)
			w.remove(w.place(dir, "probe"), inodes.OperationRmdir)
			synctest.Wait()
		}
	}
	return w.Status()
}

// existing makes a directory without the mount.
func (w *world) existing(parent uint64, name string) uint64 {
	c := w.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastID++
	made := entry{parent: parent, name: name, directory: true}
	c.tree[c.lastID], w.model[c.lastID] = made, made
	return c.lastID
}

func TestDelegationWidensOnlyToWhereTheWorkIs(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		one, two, elsewhere := w.existing(topInode, "one"), w.existing(topInode, "two"), w.existing(0, "elsewhere")
		holds := func(when string, got Status, tops ...string) {
			for _, top := range tops {
				if got.Top == top && got.Write {
					return
				}
			}
			w.t.Errorf("%s the delegation is of %q, want one of %q", when, got.Top, tops)
		}
		holds("at first", w.workIn(one), "/top/one")
		holds("after work in a sibling", w.workIn(two), "/top/two")
		holds("with work in both", w.workIn(one, two), "/top/one", "/top/two")
		holds("with work in their parent", w.workIn(topInode, one, two), "/top")
		holds("with work in another tree", w.workIn(elsewhere, one), "/top", "/elsewhere")
	})
}

func TestLateClosesAreBoundedByTheSpeedOfTheLink(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.workIn(topInode)
		write := func(size int64) bool { return w.writeFile(w.place(topInode, fmt.Sprint(w.serial)), size) != nil }
		if !write(maxLateSize) || write(maxLateSize) {
			w.t.Error("on a link of unknown speed, exactly one large file must be put off")
		}
		for range 8 {
			w.storesAll()
			write(maxLateSize)
		}
		for range 2 {
			if !write(maxLateSize) {
				w.t.Error("a fast link does not widen the window")
			}
		}
		w.storesAll()
		time.Sleep(2 * time.Second)
		if !write(maxLateSize) || write(maxLateSize) {
			w.t.Error("the window has stayed wide")
		}
		w.storesAll()
		time.Sleep(2 * time.Second)
		if !write(60<<10) || !write(68<<10) || write(1) {
			w.t.Error("on a link of unknown speed, what takes a second at 1 Mbit/s must be put off, and no more")
		}
		w.storesAll()
	})
}

func TestQueueOutlastsFullNameNodes(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.workIn(topInode)
		w.cluster.locked(func() { w.cluster.fullUntil = time.Now().Add(24 * time.Hour) })
		if w.writeFile(w.place(topInode, "f"), 1) == nil {
			w.t.Fatal("the close has waited")
		}
		for range 2 {
			if err := w.Drain(w.ctx); client.CodeOf(err) != client.ErrNoSpace {
				w.t.Errorf("a sync says %v", err)
			}
			time.Sleep(time.Hour)
		}
		w.storesAll()
	})
}

// TestOriginalOfALostCopyStays is gzip, while another client takes the name of its copy.
func TestOriginalOfALostCopyStays(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		c := w.cluster
		w.workIn(topInode)
		w.storesAll()
		dir := w.create(w.place(topInode, "d"), inodes.OperationMkdir)
		c.locked(func() { c.cutUntil = time.Now().Add(time.Minute) })
		w.writeFile(w.place(dir, "copy"), 1)
		c.recall(w.ctx, func(bool) {
			c.lastID++
			if _, err := c.tree.apply(inodes.Operation{Kind: inodes.OperationMkdir, At: dfs.Ref{Dir: dir, Name: "copy", Inode: c.lastID}}); err != nil {
				w.t.Error(err)
			}
		})
		if err := w.BeforeRemove(w.ctx); err != syscall.EIO {
			w.t.Errorf("removing the original: %v", err)
		}
		if lost := w.sync(); len(lost) != 1 || w.WasLost(dir) {
			w.t.Errorf("inodes %v are reported as lost", lost)
		}
	})
}

// Another client may make the same directory while the holder is cut off.
func TestMkdirIsNotQueued(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.workIn(topInode)
		dir := w.create(w.place(topInode, "day"), inodes.OperationMkdir)
		w.cluster.locked(func() {
			if !w.cluster.tree[dir].directory {
				w.t.Error("mkdir has returned before the cluster had the directory")
			}
		})
		if !w.Knows(dir) || w.writeFile(w.place(dir, "result"), 1) == nil {
			w.t.Error("a file in the new directory is not queued")
		}
		w.storesAll()
	})
}
