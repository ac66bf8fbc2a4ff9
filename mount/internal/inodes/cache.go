//go:build linux

package inodes

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file decides how long the cached attributes of a node are valid. They are valid for Table.timeout from the
// request that fetched them. While the cluster's stream of invalidations reports no change of the inode, each poll of
// the stream restarts that time.

// maxRecent is how many changes a stream remembers at least, for responses that arrive after a later change.
const maxRecent = 8192

// stream tracks how far the cluster's invalidations have been processed.
type stream struct {
	epoch     uint64    // rises when everything is invalidated; 0 before the first response
	floor     uint64    // changes up to this log index may have been missed or forgotten
	latest    uint64    // the highest log index of all invalidations so far
	confirmed time.Time // every change that was made before this time has been processed
	// The log index of the latest change by inode, also of inodes that have no node yet. When recent is full it
	// replaces earlier, and floor rises to cover what is forgotten.
	recent, earlier map[uint64]uint64
}

// stamp returns the stamp for a response with a log index. Below floor it is the zero stamp, which is never current.
func (s *stream) stamp(index uint64) stamp {
	if index < s.floor {
		return stamp{}
	}
	return stamp{s.epoch, index}
}

// changeIndex returns the log index of the latest change of an inode that the stream remembers, or 0.
func (s *stream) changeIndex(inode uint64) uint64 { return max(s.recent[inode], s.earlier[inode]) }

func (s *stream) record(change protocol.Invalidation) {
	if s.recent == nil || len(s.recent) >= maxRecent {
		for _, index := range s.earlier {
			s.floor = max(s.floor, index)
		}
		s.recent, s.earlier = make(map[uint64]uint64), s.recent
	}
	s.recent[change.Inode] = max(s.recent[change.Inode], change.Index)
}

// keepsCurrent tells whether attributes with the stamp have stay valid while the stream reports nothing. They must
// include the node's last known change, at the log index changeIndex, and be of the current epoch.
func (s *stream) keepsCurrent(changeIndex uint64, have stamp) bool {
	return have.epoch != 0 && have.epoch == s.epoch && have.index >= changeIndex
}

// Invalidate records changes, which are all those made before the time before. A change of inode 0 invalidates
// everything. Invalidate returns the IDs of the nodes whose attributes are older than their change.
func (t *Table[F]) Invalidate(changes []protocol.Invalidation, before time.Time) (ids []uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, change := range changes {
		t.stream.latest = max(t.stream.latest, change.Index)
		if change.Inode == 0 {
			t.stream.epoch++
			t.stream.floor = max(t.stream.floor, change.Index)
			continue
		}
		t.stream.record(change)
		if n := t.byInode[change.Inode]; n != nil {
			n.changeIndex = max(n.changeIndex, change.Index)
			if n.info.Index < change.Index {
				ids = append(ids, n.ID)
			}
		}
	}
	t.stream.confirmed = laterOf(t.stream.confirmed, before)
	return ids
}

// ExpireAll expires the attributes of all nodes, until a later request or a later poll of the stream confirms them.
func (t *Table[F]) ExpireAll() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.expired = time.Now()
}

// LatestIndex returns the highest log index of all invalidations so far.
func (t *Table[F]) LatestIndex() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.stream.latest
}

// validFor returns how much longer the attributes of a node may be shown. The caller holds mu.
func (t *Table[F]) validFor(n *Node[F]) time.Duration {
	since := n.requestedAt
	switch {
	case n.info.Index < n.changeIndex || since.IsZero(): // known to be outdated, or expired on purpose
		return 0
	case t.stream.keepsCurrent(n.changeIndex, n.stamp):
		since = laterOf(since, t.stream.confirmed)
	}
	if since.Before(t.expired) {
		return 0
	}
	return max(0, t.timeout-time.Since(since))
}

// Due tells whether the attributes of a node expire within ahead, so that the cluster should be asked for them. It is
// false for a node that the cluster cannot describe, such as a lost or a missing one.
func (t *Table[F]) Due(n *Node[F], ahead time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	deletedAndClosed := n.info.Deleted && n.edits == nil
	unknownToCluster := n.lost || n.missing || n.queued || deletedAndClosed
	return !unknownToCluster && t.validFor(n) <= ahead
}

// View is what the kernel is told of a node.
type View struct {
	Inode
	Ino      uint64        // unless 0, its st_ino
	Above    Ownership     // with InheritOwner, what the directories above it have
	Valid    time.Duration // how long the kernel may cache the attributes
	Outdated uint64        // unless 0, the kernel's pages must be dropped first; pass it to PagesDropped
	Behind   bool          // its write buffer has yet to follow a newer version
}

// View returns what the kernel is to be told of a node now.
func (t *Table[F]) View(n *Node[F]) View {
	t.mu.Lock()
	defer t.mu.Unlock()
	v := View{Inode: n.info, Ino: n.ino, Valid: t.validFor(n)}
	v.Behind = n.edits != nil && n.edits.newer != nil
	if t.InheritOwner {
		v.Above = t.ownershipAbove(n)
	}
	if n.missing || n.queued { // the cluster has nothing newer to say about these
		v.Valid = t.timeout
	}
	// Do not show a closed file as deleted while it has a name here. A call may just have reached it by a name that now
	// leads to another file. With a link count of 0 the kernel would fail link(2) itself, and not repeat the lookup.
	if len(n.names) > 0 && n.edits == nil && !n.info.IsDir() {
		v.Deleted = false
	}
	if v.Behind {
		v.Valid = 0
	}
	if n.pages.outdated > n.pages.dropped {
		v.Outdated = n.pages.outdated
	}
	return v
}

// TakeResized tells whether the kernel may know an outdated size, and resets that. The caller holds the file's lock.
func (t *Table[F]) TakeResized(n *Node[F]) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	resized := n.pages.resized
	n.pages.resized = false
	return resized
}

// Caching notes that the kernel is getting pages of a node.
func (t *Table[F]) Caching(n *Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.pages.cached = true
}

// DroppingPages undoes Caching. Call it before the kernel is told to drop a node's pages, and PagesDropped afterwards.
func (t *Table[F]) DroppingPages(n *Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.pages.cached = false
}

// PagesDropped records that the kernel has dropped the pages of a node. Outdated is the View.Outdated that asked for
// it.
func (t *Table[F]) PagesDropped(n *Node[F], outdated uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.pages.dropped = max(n.pages.dropped, outdated)
}
