//go:build linux

package inodes

import (
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// Cached answers a lookup from the table: it counts the lookup, and returns the node and how long the kernel may
// cache the name. It returns nil unless the node and its directory are current, and their paths agree with the name.
// If behind is set, recent invalidations may be missing. Cached then returns only directories, whose names the kernel
// caches anyway.
func (t *Table[F]) Cached(at Name[F], behind bool) (*Node[F], time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := at.Dir.children[at.Name]
	if n != nil && n.queued { // a new file that waits for its upload: the cluster does not know it
		n.lookups++
		return n, t.timeout
	}
	// The kernel looks up a name that it still caches only to create, to replace, or after ESTALE. So such a lookup
	// goes to the cluster.
	if n == nil || t.kernelCaches(n) {
		return nil, 0
	}
	if behind && !n.info.IsDir() {
		return nil, 0
	}
	// A symbolic link is always looked up: a change through it could not detect that the link has been replaced.
	if n.info.Type == client.TypeSymlink {
		return nil, 0
	}
	valid := t.nameValidFor(at, n)
	if valid == 0 {
		return nil, 0
	}
	n.lookups++
	if len(n.names) > 1 {
		n.attach(at) // make this the first of its names
	}
	return n, valid
}

// nameValidFor returns how much longer a name is known to lead to a node. The caller holds mu.
func (t *Table[F]) nameValidFor(at Name[F], n *Node[F]) time.Duration {
	if n.missing || n.info.Deleted {
		return 0
	}
	if n.info.Path != path.Join(at.Dir.info.Path, posix.EscapeName(at.Name)) {
		return 0
	}
	return min(t.validFor(n), t.validFor(at.Dir))
}

// kernelCaches tells whether the kernel still caches the name of a directory. The caller holds mu.
func (t *Table[F]) kernelCaches(dir *Node[F]) bool {
	until, cached := t.inKernel[dir]
	return cached && time.Now().Before(until)
}

// RecordEntry notes that the kernel caches the name of a directory for some time.
func (t *Table[F]) RecordEntry(dir *Node[F], valid time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.inKernel[dir] = time.Now().Add(valid)
}

// DoubtfulEntries returns the directories whose names the kernel caches, although they are not known to be current.
func (t *Table[F]) DoubtfulEntries() (dirs []*Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for dir := range t.inKernel {
		switch {
		case !t.kernelCaches(dir):
			delete(t.inKernel, dir)
		case t.nameValidFor(dir.last, dir) == 0:
			dirs = append(dirs, dir)
		}
	}
	return dirs
}

// Expected is a path that led to an inode when the kernel resolved it.
type Expected struct {
	Ref  dfs.Ref // its Dir is the root of the mount, and its Name is relative to that
	Path string  // from the root of the cluster
}

// Expect returns the path by which the kernel has reached a node under a name, for Client.Expecting. It returns nil for
// the root and in a snapshot, and ESTALE if the path is known to have changed.
func (t *Table[F]) Expect(at Name[F], n *Node[F]) (*Expected, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n == t.root || !identifies(n.info) {
		return nil, nil
	}
	var names []string // from n up to the root
	for node := n; node != t.root; {
		cycle := len(names) > dfs.MaxPathDepth // renames by other clients can make outdated names form a cycle
		if cycle || at.Dir == nil || at.Dir.children[at.Name] != node {
			return nil, syscall.ESTALE
		}
		names = append(names, posix.EscapeName(at.Name))
		node = at.Dir
		at = node.last
	}
	slices.Reverse(names)
	relative := strings.Join(names, "/")
	return &Expected{
		Ref:  dfs.Ref{Dir: t.root.info.Inode, Name: relative, Inode: n.info.Inode},
		Path: path.Join(t.root.info.Path, relative),
	}, nil
}

// FormerName detects a rename by another client. If the inode that was just found under the name at is still in the
// table under another name, FormerName returns that name and the node. Otherwise the node is nil.
func (t *Table[F]) FormerName(at Name[F], info Inode) (former Name[F], _ *Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.byInode[info.Inode]
	// No rename can be inferred for an entry in a snapshot, or for a file with hard links.
	if n == nil || !identifies(info) || info.Links > 1 {
		return former, nil
	}
	hasLastName := len(n.names) > 0 && n.last.Dir.children[n.last.Name] == n
	if !hasLastName || n.last == at {
		return former, nil
	}
	if info.IsDir() && !t.kernelCaches(n) { // the kernel no longer uses the former name
		return former, nil
	}
	return n.last, n
}

// Detach removes a name from the table, so that its next lookup asks the cluster.
func (t *Table[F]) Detach(at Name[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := at.Dir.children[at.Name]; n != nil {
		n.detach(at)
	}
}
