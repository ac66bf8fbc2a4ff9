//go:build linux

package mount

import (
	"errors"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/escape"
)

const rootID = fuse.FUSE_ROOT_ID

// nodeTable holds the nodes that the kernel knows, and takes in what the cluster says of them.
type nodeTable struct {
	shared  bool // a node is an inode; else it is a version under one name
	timeout time.Duration
	root    *node

	mu      sync.Mutex
	lastID  uint64
	byID    map[uint64]*node
	byInode map[uint64]*node // if shared; without those in snapshots, and those that are lost
	open    map[*node]bool
	stream  stream
}

func newNodeTable(root client.Inode, shared bool, timeout time.Duration) *nodeTable {
	n := &node{id: rootID, info: root, lookups: 1}
	t := &nodeTable{
		shared: shared, timeout: timeout, root: n, lastID: rootID,
		byID: map[uint64]*node{rootID: n}, byInode: make(map[uint64]*node), open: make(map[*node]bool),
	}
	if t.identifies(root) {
		t.byInode[root.Inode] = n
	}
	return t
}

// identifies tells whether the inode of an entry is all that tells it from others.
func (t *nodeTable) identifies(info client.Inode) bool {
	return t.shared && snapshotOf(info.Path) == ""
}

func (t *nodeTable) get(id uint64) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.byID[id]
}

// child returns nil unless the name has a node.
func (t *nodeTable) child(at name) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	return at.dir.children[at.name].node
}

func (t *nodeTable) pathOf(n *node) (_ string, attached bool) {
	if t.shared {
		return n.info.Path, !n.lost
	}
	return n.pathByNames()
}

// info returns what is known of a node, with the path that it has now.
func (t *nodeTable) info(n *node) client.Inode {
	t.mu.Lock()
	defer t.mu.Unlock()
	info := n.info
	info.Path, _ = t.pathOf(n)
	return info
}

// place is how the cluster is asked for a node or a name.
type place struct {
	client.Ref
	path     string
	root     bool // Dir is the root of the mount
	attached bool // path leads there, as far as is known
}

func (p *place) inSnapshot() bool { return snapshotOf(p.path) != "" }

func (t *nodeTable) placeOf(n *node) place {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := place{Ref: client.Ref{Dir: t.root.info.Inode, Inode: n.info.Inode}, root: n == t.root}
	switch p.path, p.attached = t.pathOf(n); {
	case n.info.IsDir():
		p.Dir = n.info.Inode
	case len(n.names) > 0:
		p.Dir, p.Name = n.names[0].dir.info.Inode, escape.Name(n.names[0].name)
	}
	return p
}

// placeIn is placeOf for whatever has a name.
func (t *nodeTable) placeIn(at name) (place, error) {
	p := t.placeOf(at.dir)
	p.Name, p.Inode = escape.Name(at.name), 0
	p.path = path.Join(p.path, p.Name)
	switch {
	case !p.attached:
		return p, syscall.ESTALE // the kernel then looks the whole path up again
	case len(at.name) > dfs.MaxNameLength || len(p.path) > dfs.MaxPathLength || strings.Count(p.path, "/") > dfs.MaxPathDepth:
		return p, syscall.ENAMETOOLONG
	}
	return p, nil
}

// standsFor tells whether info is of the node, and not of something that has replaced it.
func (t *nodeTable) standsFor(n *node, info client.Inode) bool {
	if n.lost || info.Inode != n.info.Inode || typeOf(info.Entry) != typeOf(n.info.Entry) {
		return false
	}
	return t.identifies(info) || info.IsDir() || info.Version <= n.info.Version || n.edits != nil && n.edits.committing
}

// matches is standsFor for who does not hold mu.
func (t *nodeTable) matches(n *node, entry client.Entry) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.standsFor(n, client.Inode{Entry: entry})
}

func (t *nodeTable) stampOf(info client.Inode) stamp {
	top := strings.TrimSuffix(t.root.info.Path, "/") + "/"
	if !t.identifies(info) || info.Deleted || !strings.HasPrefix(info.Path+"/", top) { // no change of it would be reported
		return stamp{}
	}
	return t.stream.stamp(info.Index)
}

// take makes info that of the node, unless the node has something newer.
func (t *nodeTable) take(n *node, info client.Inode, asked time.Time) {
	older := n.known.After(asked) && (!t.shared || info.Index <= n.info.Index)
	if older || !info.IsDir() && (info.Version < n.info.Version || !t.shared && info.Version != n.info.Version) {
		return
	}
	if n.queued {
		n.info.Path, n.info.Index, n.known = info.Path, max(n.info.Index, info.Index), time.Now()
		return
	}
	own := n.info
	n.info, n.stamp, n.asked, n.known, n.missing = info, t.stampOf(info), asked, asked, false
	if t.shared {
		n.known = time.Now()
	}
	if n.edits == nil {
		if info.Version != own.Version {
			n.pages.outdate()
		}
		return
	}
	// Of an open file, the content is what its draft says.
	n.info.Version, n.info.Size, n.info.Holes = own.Version, own.Size, own.Holes
	if info.Version != own.Version {
		n.edits.newer = &info
	}
	if n.dirty() {
		n.info.MTime, n.info.CTime = own.MTime, laterOf(own.CTime, info.CTime)
	}
	if len(n.edits.deferred) > 0 {
		n.edits.dropOvertaken(info.Attributes)
		n.setAttributes(n.edits.deferred, nil)
	}
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// learn takes what the cluster has said of a name, and counts a lookup of its node. Without a name,
// the node gets none.
func (t *nodeTable) learn(at name, info client.Inode, asked time.Time) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := at.dir.children[at.name].node
	if t.identifies(info) {
		if n = t.byInode[info.Inode]; n == t.root { // which was moved into what is below it by now
			n = nil
		}
	}
	switch waiting := at.dir.children[at.name].node; {
	case waiting != nil && waiting.queued: // its upload has not responded yet
		waiting.lookups++
		return waiting
	case n != nil && t.standsFor(n, info):
	case n != nil && !t.shared && n.known.After(asked): // the response is older than the node
		n.lookups++
		return n
	default:
		t.lastID++
		n = &node{id: t.lastID, info: info, changedAt: t.stream.changedAt(info.Inode)}
		if t.byID[n.id] = n; t.identifies(info) {
			t.byInode[info.Inode] = n
		}
	}
	t.take(n, info, asked)
	if n.lookups++; at.name != "" && !info.Deleted {
		n.attach(at, t.stampOf(info))
	}
	return n
}

// refresh takes what the cluster has said of a node, and tells whether it was of that node.
func (t *nodeTable) refresh(n *node, info client.Inode, asked time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n == t.root && info.Inode != n.info.Inode && info.IsDir() { // another directory has its path
		delete(t.byInode, n.info.Inode)
		if n.info, n.children, n.changedAt = info, nil, info.Index+1; t.identifies(info) {
			t.byInode[info.Inode] = n
		}
	}
	if !t.standsFor(n, info) {
		return false
	}
	t.take(n, info, asked)
	return true
}

// touched takes the outcome of a change that this mount has made in some directories.
func (t *nodeTable) touched(outcome client.Touched, asked time.Time, dirs ...*node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, dir := range dirs {
		dir.changed = time.Now()
		dir.expire()
	}
	for _, info := range outcome.Inodes {
		if n := t.byInode[info.Inode]; n != nil && t.standsFor(n, info) {
			if info.Index == n.info.Index { // a change that is queued under a delegation has no index of its own
				n.known = time.Time{}
			}
			t.take(n, info, asked)
		}
	}
}

// moved notes that this mount has renamed something.
func (t *nodeTable) moved(from, to name, outcome client.Touched) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old := to.dir.children[to.name].node; old != nil {
		old.detach(to)
	}
	if n := from.dir.children[from.name].node; n != nil {
		n.detach(from)
		n.attach(to, stamp{})
		t.nameChanged(n, outcome)
	}
}

// nameChanged keeps a lookup that was under way from bringing an old name back.
func (t *nodeTable) nameChanged(n *node, outcome client.Touched) {
	if len(outcome.Inodes) > 0 {
		n.changedAt = max(n.changedAt, outcome.Inodes[0].Index)
	}
}

// unnamed notes that this mount has taken a name from the inode of outcome. For a node that the
// cluster does not describe any more, that was the last name unless the file has links.
func (t *nodeTable) unnamed(at name, n *node, outcome client.Touched) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n == nil {
		return
	}
	if t.nameChanged(n, outcome); !t.shared {
		n.info.Path, _ = n.pathByNames()
	}
	n.detach(at)
	described := slices.ContainsFunc(outcome.Inodes, func(info client.Inode) bool { return info.Inode == outcome.Inode })
	if outcome.Inode == n.info.Inode && !described {
		n.info.Deleted, n.info.Links, n.info.CTime = n.info.Links < 2, max(0, n.info.Links-1), time.Now()
		n.expire()
	}
}

// failed notes what an error of a request for a node, or for a name in it, says of the node.
func (t *nodeTable) failed(n *node, err error) error {
	if !errors.Is(err, client.ErrConflict) && err != syscall.ESTALE {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.distrust(); !t.shared {
		n.freeNames()
	}
	return syscall.ESTALE
}

// notFound notes that the cluster does not find a node.
func (t *nodeTable) notFound(n *node) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n.missing = true; !t.shared {
		n.freeNames()
	}
}

// vanished notes that nothing had a name when the cluster was asked.
func (t *nodeTable) vanished(at name, asked time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := at.dir.children[at.name].node; n != nil && at.dir.changed.Before(asked) {
		if t.shared {
			n.detach(at)
		} else {
			n.free(at)
		}
	}
}

// unchangedSince tells whether this mount has changed no name in a directory since a time.
func (t *nodeTable) unchangedSince(dir *node, since time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return dir.changed.Before(since)
}

// above returns the directory in which a node was seen last; for the root, itself.
func (t *nodeTable) above(n *node) *node {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(n.names) == 0 {
		return n
	}
	return n.names[0].dir
}

// lastName returns the name under which a node was seen last, or "".
func (t *nodeTable) lastName(n *node) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return n.lastName
}

func (t *nodeTable) forget(id, lookups uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.byID[id]
	if n == nil || n == t.root {
		return
	}
	if n.lookups -= lookups; n.lookups == 0 {
		n.freeNames()
		t.unindex(n)
		delete(t.byID, id)
	}
}

func (t *nodeTable) unindex(n *node) {
	if t.byInode[n.info.Inode] == n {
		delete(t.byInode, n.info.Inode)
	}
}

// surplus is a node that the kernel may forget.
type surplus struct {
	id, dir   uint64
	name      string
	directory bool
}

// surplus picks, at random, nodes that are not in use until a quarter of limit would be free.
func (t *nodeTable) surplus(limit int) (picked []surplus, count int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byID) <= limit {
		return nil, len(t.byID)
	}
	for _, n := range t.byID {
		if len(t.byID)-len(picked) <= limit-limit/4 {
			break
		}
		if n.edits == nil && len(n.children) == 0 && len(n.names) > 0 {
			picked = append(picked, surplus{n.id, n.names[0].dir.id, n.names[0].name, n.info.IsDir()})
		}
	}
	return picked, len(t.byID)
}

func (t *nodeTable) openNodes() []*node {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Collect(maps.Keys(t.open))
}
