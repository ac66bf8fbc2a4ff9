//go:build linux

package mount

import (
	"maps"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// These methods keep a node in step with its draft. Unless they only read, the caller has the turn
// of its file.

// fileOf returns the file of a node, which anybody may ask for.
func (t *nodeTable) fileOf(n *node) *file {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.file == nil {
		n.file = &file{node: n, turn: make(chan struct{}, 1)}
	}
	return n.file
}

// opened takes the entry with which a file was opened. It lacks the ctime.
func (t *nodeTable) opened(n *node, entry client.Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.shared || entry.Version <= n.info.Version {
		return
	}
	info := n.info
	info.Entry = entry
	t.take(n, info, time.Now())
	n.expire()
}

// beginEdits returns the entry that the draft of a node begins with.
func (t *nodeTable) beginEdits(n *node) client.Entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.edits, t.open[n] = &edits{opened: time.Now()}, true
	n.lookups++ // a commit may outlast the kernel's use of the node, and a later open must wait for it
	entry := n.info.Entry
	entry.Path, _ = t.pathOf(n)
	return entry
}

func (t *nodeTable) endEdits(n *node) {
	defer t.forget(n.id, 1)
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

// takeNewer returns the version that the draft has yet to follow, or nil.
func (t *nodeTable) takeNewer(n *node) *client.Inode {
	t.mu.Lock()
	defer t.mu.Unlock()
	newer := n.edits.newer
	n.edits.newer = nil
	return newer
}

// draftState is what a draft says of itself.
type draftState struct {
	version          uint64
	size, allocated  int64
	changed, foreign bool
}

// edit is what has just been done to a draft.
type edit uint8

const (
	noEdit edit = iota
	wrote
	appended // not through the kernel's pages
)

func (t *nodeTable) noteDraft(n *node, d draftState, what edit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, now := n.edits, time.Now()
	if what != noEdit {
		n.info.MTime, n.info.CTime, e.appended = now, now, e.appended || what == appended
		delete(e.deferred, dfs.AttrMTime)
	}
	if d.foreign || what == appended {
		n.pages.outdate()
	}
	if d.version > n.info.Version {
		n.expire() // for its ctime
	}
	n.info.Version, n.info.Size, n.info.Holes = d.version, d.size, max(0, d.size-d.allocated)
	switch {
	case !d.changed && len(e.deferred) == 0:
		e.since, e.appended = time.Time{}, false
	case e.since.IsZero():
		e.since = now
	}
}

// followed notes that the draft has taken a version that the node has described already.
func (t *nodeTable) followed(n *node, version uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.info.Version = max(n.info.Version, version)
}

// rewritten notes that the content has changed without the kernel's pages.
func (t *nodeTable) rewritten(n *node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.pages.outdate()
	n.expire()
}

// deferAttributes has attributes go with the next commit.
func (t *nodeTable) deferAttributes(n *node, set map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.edits.deferred == nil {
		n.edits.deferred = make(map[string]string)
		n.edits.deferredAt = time.Now()
		n.edits.replaced = n.info.Attributes
	}
	maps.Copy(n.edits.deferred, set)
	n.setAttributes(set, nil)
	n.info.CTime = time.Now()
}

// dropOvertaken gives up the deferred attributes that somebody else has set since. The caller holds mu.
func (e *edits) dropOvertaken(stored client.Attributes) {
	maps.DeleteFunc(e.deferred, func(name, _ string) bool {
		before, _ := e.replaced.Get(name)
		now, set := stored.Get(name)
		return set && now != before
	})
}

// mayBeOvertaken tells whether attributes have been deferred for longer than another machine needs to set them.
func (t *nodeTable) mayBeOvertaken(n *node) bool {
	const fastestCommit = time.Millisecond
	t.mu.Lock()
	defer t.mu.Unlock()
	return n.edits != nil && len(n.edits.deferred) > 0 && time.Since(n.edits.deferredAt) > fastestCommit
}

// attributesSet notes a change that the cluster has made.
func (t *nodeTable) attributesSet(n *node, set map[string]string, remove []string) {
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
	if !t.shared && len(n.names) > 0 {
		n.names[0].dir.changed = n.known
	}
}

// beginCommit returns the attributes that go with a commit, or nil when none is due. The time is
// that of the last write, as programs have seen it, not that of the commit.
func (t *nodeTable) beginCommit(n *node) map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !n.dirty() || !t.shared && n.info.Deleted {
		return nil
	}
	n.edits.committing = true
	set := map[string]string{dfs.AttrMTime: dfs.FormatTime(n.info.MTime)}
	maps.Copy(set, n.edits.deferred)
	return set
}

func (t *nodeTable) endCommit(n *node, d draftState) {
	t.mu.Lock()
	n.edits.deferred, n.known = nil, time.Now()
	if !t.shared && len(n.names) > 0 {
		n.names[0].dir.changed = n.known
	}
	t.mu.Unlock()
	t.noteDraft(n, d, noEdit)
	t.mu.Lock()
	defer t.mu.Unlock()
	n.edits.committing = false
}

// lose leaves a node whose changes were dropped to those who have it open.
func (t *nodeTable) lose(n *node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.abandon(n)
	if n.pages.outdate(); n.edits != nil {
		n.edits.since, n.edits.committing = time.Time{}, false
	}
}

func (t *nodeTable) abandon(n *node) {
	n.lost = true
	n.freeNames()
	t.unindex(n)
}

// lostAt tells whether the file of a name is still open for somebody whose changes were dropped.
func (t *nodeTable) lostAt(at name) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := at.dir.children[at.name].node
	for n := range t.open {
		if n.lost && slices.Contains(n.names, at) && (now == nil || now.info.Inode == n.info.Inode) {
			return true
		}
	}
	return false
}

// ages returns how long a node has been open, and how long its oldest change has waited.
func (t *nodeTable) ages(n *node) (open, dirty time.Duration, appends bool) {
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

func (t *nodeTable) isOpen(n *node) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return n.edits != nil
}
