//go:build linux

package inodes

import (
	"maps"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Node is an inode for as long as the kernel knows it. Table.mu guards all fields but ID, and the callers of its
// methods hold that lock.
type Node[F any] struct {
	ID       uint64    // by which FUSE requests name it
	lookups  uint64    // that the kernel has not forgotten
	names    []Name[F] // the one that was seen last comes first
	last     Name[F]   // the latest name that it was given, even if that is gone
	children map[string]*Node[F]

	info           Inode     // with the size and the time of changes that are not committed
	stamp          stamp     // of info
	requestedAt    time.Time // info was true at some moment after this; zero when it is outdated
	updatedAt      time.Time // when info was last updated; a response to an earlier request may be older
	changeIndex    uint64    // the log index of the latest change that is known
	namesChangedAt time.Time // of a directory: when this mount has last changed a name in it
	queued         bool      // a new file that waits for its background upload; see uploads.go
	ino            uint64    // the provisional st_ino that it got while queued; else 0
	missing        bool      // the cluster does not find it any more

	file  *F     // nil until it is needed
	edits *edits // nil unless it is open
	pages pages
	lost  bool // its changes were dropped; only existing handles still reach it
}

// edits is the state of an open node's write buffer that other goroutines can read without the file's lock.
type edits struct {
	opened     time.Time
	dirtySince time.Time         // of the oldest change that is not committed; zero for none
	appended   bool              // one of those is an append
	deferred   map[string]string // attributes that go with the next commit
	deferredAt time.Time         // when the first deferred attribute was set
	replaced   client.Attributes // the node's attributes before that
	newer      *Inode            // a newer version in the cluster, which the write buffer has yet to adopt; or nil
}

// pages is what is known of the kernel's cache of a file.
type pages struct {
	cached   bool   // the kernel may have pages
	resized  bool   // the kernel may have a wrong size, whether it has pages or not
	outdated uint64 // counts the times that the pages became wrong
	dropped  uint64 // the value of outdated at the last drop; while it is lower, the pages must be dropped
}

// outdate notes that the content has changed other than through the kernel's pages.
func (p *pages) outdate() {
	p.resized = true
	if p.cached || p.outdated > p.dropped {
		p.outdated++
	}
}

// Name is a name in a directory as programs see it. A Location has the escaped form that the cluster stores.
type Name[F any] struct {
	Dir  *Node[F]
	Name string
}

// stamp says up to which log index, in which epoch of the invalidation stream, attributes are current. The zero stamp
// is never current.
type stamp struct{ epoch, index uint64 }

func (n *Node[F]) dirty() bool { return n.edits != nil && !n.edits.dirtySince.IsZero() }

// attach gives the node a name, as the first in n.names. It takes the name from any other node that has it.
func (n *Node[F]) attach(at Name[F]) {
	if old := at.Dir.children[at.Name]; old != nil {
		old.detach(at)
	}
	n.detach(at)
	if n.info.Links < 2 { // without hard links, its other names are outdated
		n.detachAll()
	}
	if at.Dir.children == nil {
		at.Dir.children = make(map[string]*Node[F])
	}
	at.Dir.children[at.Name] = n
	n.names = slices.Insert(n.names, 0, at)
	n.last = at
}

// detach removes a name both from its directory and from n.names.
func (n *Node[F]) detach(at Name[F]) {
	n.free(at)
	n.names = slices.DeleteFunc(n.names, func(other Name[F]) bool { return other == at })
}

// free removes a name from its directory, if the name still leads to the node.
func (n *Node[F]) free(at Name[F]) {
	if at.Dir.children[at.Name] == n {
		delete(at.Dir.children, at.Name)
	}
}

// freeNames removes the node from its directories, so that other nodes can take its names. It keeps n.names.
func (n *Node[F]) freeNames() {
	for _, at := range n.names {
		n.free(at)
	}
}

func (n *Node[F]) detachAll() {
	n.freeNames()
	n.names = n.names[:0]
}

// expirePath expires the node and the directories above it, except the root. The depth is bounded because renames by
// other clients can make outdated names form a cycle.
func (n *Node[F]) expirePath() {
	for depth := 0; len(n.names) > 0 && depth <= dfs.MaxPathDepth; depth++ {
		n.expire()
		n = n.names[0].Dir
	}
}

// expire has the cluster asked again for the attributes.
func (n *Node[F]) expire() { n.stamp, n.requestedAt = stamp{}, time.Time{} }

// setAttributes changes the cached attributes only. The cluster has the change already, or gets it later.
func (n *Node[F]) setAttributes(set map[string]string, remove []string) {
	n.info = WithAttributes(n.info, set, remove)
}

// WithAttributes returns an inode as it is after a change of its attributes.
func WithAttributes(info Inode, set map[string]string, remove []string) Inode {
	all := maps.Collect(info.Attributes.All())
	for _, name := range remove {
		delete(all, name)
	}
	maps.Copy(all, set)
	if changed, err := client.NewAttributes(all); err == nil { // else the cluster refuses them, too
		info.Attributes = changed
	}
	if mtime, err := time.Parse(time.RFC3339Nano, set[dfs.AttrMTime]); err == nil {
		info.MTime = mtime
	}
	return info
}
