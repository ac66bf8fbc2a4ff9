//go:build linux

package inodes

import (
	"maps"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// These methods keep a node in step with the write buffer of its open file (package openfile). The caller of a method
// that changes the node holds the lock of that file.

// FileOf returns the file of a node, and creates it on first use. The caller need not hold the file's lock.
func (t *Table[F]) FileOf(n *Node[F]) *F {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.file == nil {
		n.file = t.newFile(n)
	}
	return n.file
}

// Opened updates a node from the entry with which its file was opened, if that is newer. An entry lacks the ctime, so
// the attributes are also marked as expired.
func (t *Table[F]) Opened(n *Node[F], entry client.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if entry.Version <= n.info.Version {
		return
	}
	info := n.info
	info.Entry = entry
	t.take(n, info, time.Now())
	n.expire()
}

// BeginEdits marks a node as open, and returns the entry that its write buffer begins with.
func (t *Table[F]) BeginEdits(n *Node[F]) client.Entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.edits = &edits{opened: time.Now()}
	t.open[n] = true
	n.lookups++ // a commit may outlast the kernel's use of the node, and a later open must wait for it
	return n.info.Entry
}

// EndEdits marks a node as closed, after its last close. A node that still has uncommitted changes becomes lost.
func (t *Table[F]) EndEdits(n *Node[F]) {
	defer t.Forget(n.ID, 1) // the lookup that BeginEdits has counted; this runs after the unlock
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.dirty() { // the kernel has cached content that was never committed
		t.abandon(n)
	}
	if n.edits.newer != nil {
		n.expire()
	}
	n.edits = nil
	delete(t.open, n)
}

// TakeNewer returns and clears the newer version in the cluster that the write buffer has yet to adopt, or nil.
func (t *Table[F]) TakeNewer(n *Node[F]) *Inode {
	t.mu.Lock()
	defer t.mu.Unlock()
	newer := n.edits.newer
	n.edits.newer = nil
	return newer
}

// WriteBufferState is what a write buffer says of itself. Changed means that it has something to commit, and Foreign
// that it has met the commit of another writer.
type WriteBufferState struct {
	Version          uint64
	Size, Allocated  int64
	Changed, Foreign bool
}

// Edit is what has just been done to a write buffer.
type Edit uint8

// The kinds of an Edit.
const (
	NoEdit Edit = iota
	Wrote
	Appended // not through the kernel's pages
)

// RecordWriteBuffer copies the size and the version of a write buffer into its node, and notes whether there is
// something to commit. Unless edit is NoEdit, it also sets the node's mtime and ctime.
func (t *Table[F]) RecordWriteBuffer(n *Node[F], state WriteBufferState, edit Edit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, now := n.edits, time.Now()
	if edit != NoEdit {
		n.info.MTime, n.info.CTime = now, ChangeTime(now)
		delete(e.deferred, dfs.AttrMTime) // the write supersedes an mtime that was set before it
	}
	if edit == Appended {
		e.appended = true
	}
	if state.Foreign || edit == Appended {
		n.pages.outdate()
	}
	if state.Version > n.info.Version {
		n.expire() // only the cluster knows the ctime of the new version
	}
	n.info.Version, n.info.Size = state.Version, state.Size
	n.info.Holes = max(0, state.Size-state.Allocated)
	switch {
	case !state.Changed && len(e.deferred) == 0: // nothing is left to commit
		e.dirtySince, e.appended = time.Time{}, false
	case e.dirtySince.IsZero(): // the first change since the last commit
		e.dirtySince = now
	}
}

// Followed notes that the write buffer has adopted the version from TakeNewer. The node has that version's other
// attributes already, so RecordWriteBuffer need not expire them.
func (t *Table[F]) Followed(n *Node[F], version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.info.Version = max(n.info.Version, version)
}

// Rewritten notes that the content has changed without the kernel's pages.
func (t *Table[F]) Rewritten(n *Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.pages.outdate()
	n.expire()
}

// DeferAttributes sets attributes of an open node at once, but leaves it to the next commit to store them.
func (t *Table[F]) DeferAttributes(n *Node[F], set map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.edits.deferred == nil {
		n.edits.deferred = make(map[string]string)
		n.edits.deferredAt = time.Now()
		n.edits.replaced = n.info.Attributes
	}
	maps.Copy(n.edits.deferred, set)
	n.setAttributes(set, nil)
	n.info.CTime = ChangeTime(time.Now())
}

// dropOvertaken gives up the deferred attributes that another client has set since they were deferred, because the
// later change must win. stored is what the cluster has now. The caller holds mu.
func (e *edits) dropOvertaken(stored client.Attributes) {
	maps.DeleteFunc(e.deferred, func(name, _ string) bool {
		before, _ := e.replaced.Get(name)
		now, set := stored.Get(name)
		return set && now != before
	})
}

// MayBeOvertaken tells whether a node's deferred attributes have waited so long that another client may have set them.
func (t *Table[F]) MayBeOvertaken(n *Node[F]) bool {
	const fastestCommit = time.Millisecond
	t.mu.Lock()
	defer t.mu.Unlock()
	return n.edits != nil && len(n.edits.deferred) > 0 && time.Since(n.edits.deferredAt) > fastestCommit
}

// AttributesSet applies to a node a change of attributes that the cluster has stored. That change supersedes any
// deferred values of the same attributes.
func (t *Table[F]) AttributesSet(n *Node[F], set map[string]string, remove []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.edits != nil {
		for name := range set {
			delete(n.edits.deferred, name)
		}
		for _, name := range remove {
			delete(n.edits.deferred, name)
		}
	}
	n.setAttributes(set, remove)
	n.updatedAt = time.Now()
}

// BeginCommit returns the attributes that go with a commit, or nil when there is nothing to commit. The mtime among
// them is that of the last write, as programs have seen it, not that of the commit.
func (t *Table[F]) BeginCommit(n *Node[F]) map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !n.dirty() {
		return nil
	}
	set := map[string]string{dfs.AttrMTime: dfs.FormatTime(n.info.MTime)}
	maps.Copy(set, n.edits.deferred)
	return set
}

// EndCommit drops the deferred attributes and records the buffer's state, after a commit has succeeded or was given up.
func (t *Table[F]) EndCommit(n *Node[F], state WriteBufferState) {
	t.mu.Lock()
	n.edits.deferred = nil
	n.updatedAt = time.Now()
	t.mu.Unlock()
	t.RecordWriteBuffer(n, state, NoEdit)
}

// Discard drops a node's uncommitted changes, and resets it to the version stored. Call it before EndEdits. It does
// nothing and returns false if the node is lost.
func (t *Table[F]) Discard(n *Node[F], stored writebuffer.Committed) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.lost {
		return false
	}
	n.info.Version, n.info.Size, n.info.Holes = stored.Version, stored.Size, stored.Holes
	n.edits.dirtySince = time.Time{}
	n.pages.outdate()
	n.expire()
	return true
}

// Lose marks a node whose changes were dropped as lost. Only existing handles still reach it; the next lookup of its
// name makes a new node.
func (t *Table[F]) Lose(n *Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.abandon(n)
	n.pages.outdate()
	if n.edits != nil {
		n.edits.dirtySince = time.Time{}
	}
}

// abandon marks a node as lost, so that no lookup finds it by name or by inode. The caller holds mu.
func (t *Table[F]) abandon(n *Node[F]) {
	n.lost = true
	n.freeNames()
	t.unindex(n)
}

// LostAt tells whether the file with a name is still open through a lost node, whose changes were dropped.
func (t *Table[F]) LostAt(at Name[F]) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	current := at.Dir.children[at.Name]
	for n := range t.open {
		replaced := current != nil && current.info.Inode != n.info.Inode // another file has the name by now
		if n.lost && !replaced && slices.Contains(n.names, at) {
			return true
		}
	}
	return false
}

// Ages returns how long a node has been open, how long its oldest uncommitted change has waited, and whether an append
// is uncommitted. All are zero for a node that is closed or lost.
func (t *Table[F]) Ages(n *Node[F]) (open, dirty time.Duration, appends bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.edits == nil || n.lost {
		return 0, 0, false
	}
	if n.dirty() {
		dirty = time.Since(n.edits.dirtySince)
	}
	return time.Since(n.edits.opened), dirty, n.edits.appended
}

// IsOpen tells whether a node has a write buffer.
func (t *Table[F]) IsOpen(n *Node[F]) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return n.edits != nil
}

// IsDirty tells whether a node has something to commit.
func (t *Table[F]) IsDirty(n *Node[F]) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return n.dirty()
}
