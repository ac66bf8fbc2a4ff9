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
	n.edits, t.open[n] = &edits{opened: time.Now()}, true
	n.lookups++ // a commit may outlast the kernel's use of the node, and a later open must wait for it
	return n.info.Entry
}

// EndEdits follows the last close of a node.
func (t *Table[F]) EndEdits(n *Node[F]) {
	defer t.Forget(n.ID, 1)
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.dirty() { // the kernel has cached what no version has
		t.abandon(n)
	}
	if n.edits.newer != nil {
		n.expire()
	}
	n.edits = nil
	delete(t.open, n)
}

// TakeNewer returns the version that the write buffer has yet to follow, or nil.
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

// RecordWriteBuffer takes the size and the version of a write buffer, after an edit or none.
func (t *Table[F]) RecordWriteBuffer(n *Node[F], d WriteBufferState, what Edit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, now := n.edits, time.Now()
	if what != NoEdit {
		n.info.MTime, n.info.CTime, e.appended = now, ChangeTime(now), e.appended || what == Appended
		delete(e.deferred, dfs.AttrMTime)
	}
	if d.Foreign || what == Appended {
		n.pages.outdate()
	}
	if d.Version > n.info.Version {
		n.expire() // for its ctime
	}
	n.info.Version, n.info.Size, n.info.Holes = d.Version, d.Size, max(0, d.Size-d.Allocated)
	switch {
	case !d.Changed && len(e.deferred) == 0: // nothing is left to commit
		e.since, e.appended = time.Time{}, false
	case e.since.IsZero(): // the first change since the last commit
		e.since = now
	}
}

// Followed notes that the write buffer has taken a version that the node has described already.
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

// DeferAttributes has attributes go with the next commit.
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

// dropOvertaken gives up the deferred attributes that somebody else has set since. The caller holds mu.
func (e *edits) dropOvertaken(stored client.Attributes) {
	maps.DeleteFunc(e.deferred, func(name, _ string) bool {
		before, _ := e.replaced.Get(name)
		now, set := stored.Get(name)
		return set && now != before
	})
}

// MayBeOvertaken tells whether attributes have been deferred for longer than another machine needs to set them.
func (t *Table[F]) MayBeOvertaken(n *Node[F]) bool {
	const fastestCommit = time.Millisecond
	t.mu.Lock()
	defer t.mu.Unlock()
	return n.edits != nil && len(n.edits.deferred) > 0 && time.Since(n.edits.deferredAt) > fastestCommit
}

// AttributesSet notes a change that the cluster has made.
func (t *Table[F]) AttributesSet(n *Node[F], set map[string]string, remove []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.edits != nil {
		maps.DeleteFunc(n.edits.deferred, func(name, _ string) bool { _, replaced := set[name]; return replaced })
		for _, name := range remove {
			delete(n.edits.deferred, name)
		}
	}
	n.setAttributes(set, remove)
	n.known = time.Now()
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

// EndCommit follows a commit that has succeeded, or was given up.
func (t *Table[F]) EndCommit(n *Node[F], d WriteBufferState) {
	t.mu.Lock()
	n.edits.deferred, n.known = nil, time.Now()
	t.mu.Unlock()
	t.RecordWriteBuffer(n, d, NoEdit)
}

// Discard has a node describe its last commit again, before EndEdits. It returns false for a node that is lost.
func (t *Table[F]) Discard(n *Node[F], stored writebuffer.Committed) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.lost {
		return false
	}
	n.info.Version, n.info.Size, n.info.Holes = stored.Version, stored.Size, stored.Holes
	n.edits.since = time.Time{}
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
	if n.pages.outdate(); n.edits != nil {
		n.edits.since = time.Time{}
	}
}

// abandon marks a node as lost, so that no lookup finds it by name or by inode. The caller holds mu.
func (t *Table[F]) abandon(n *Node[F]) {
	n.lost = true
	n.freeNames()
	t.unindex(n)
}

// LostAt tells whether the file of a name is still open for somebody whose changes were dropped.
func (t *Table[F]) LostAt(at Name[F]) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := at.Dir.children[at.Name]
	for n := range t.open {
		if n.lost && slices.Contains(n.names, at) && (now == nil || now.info.Inode == n.info.Inode) {
			return true
		}
	}
	return false
}

// Ages returns how long a node has been open, and how long its oldest change has waited.
func (t *Table[F]) Ages(n *Node[F]) (open, dirty time.Duration, appends bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.edits == nil || n.lost {
		return 0, 0, false
	}
	if n.dirty() {
		dirty = time.Since(n.edits.since)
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
