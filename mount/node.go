//go:build linux

package mount

import (
	"path"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// node is a directory, a link, or one version of a file, for as long as the kernel knows it.
type node struct {
	id uint64

	// Guarded by fileSystem.mu.
	parent     *node // nil for the root, whose name is its path
	name       string
	children   map[string]*node
	lookups    uint64       // that the kernel has not forgotten
	entry      client.Entry // with the size and the time of changes that are not committed
	known      time.Time    // an answer to an earlier question is older than entry
	changed    time.Time    // of a directory: when this mount has last changed something in it
	dirty      bool         // there are changes that are not committed
	committing bool         // so a newer version may be its own
	deleted    bool         // through this mount
	lost       bool         // changes were dropped, so it is detached

	using   sync.Mutex    // held during calls; guards what follows, and handle.wrote
	draft   *client.Draft // nil unless it is open
	opens   int
	pinning uint64 // the session that the keeper has tried to pin it with
}

// path is where the node was seen last. The caller holds fileSystem.mu, as for all that follow.
func (n *node) path() string {
	if n.parent == nil {
		return n.name
	}
	return path.Join(n.parent.path(), n.name)
}

// attached tells whether the path of the node leads to it, as far as is known.
func (n *node) attached() bool {
	return n.parent == nil || n.parent.children[n.name] == n && n.parent.attached()
}

// detach frees the name for another node.
func (n *node) detach() {
	if n.parent != nil && n.parent.children[n.name] == n {
		delete(n.parent.children, n.name)
	}
}

func (n *node) attach(parent *node, name string) {
	if n.detach(); parent.children == nil {
		parent.children = make(map[string]*node)
	}
	n.parent, n.name, parent.children[name] = parent, name, n
}

// touch notes that this mount has changed the node just now.
func (n *node) touch() {
	if n.known = time.Now(); n.parent != nil {
		n.parent.changed = n.known
	}
}

// outdatedBy tells whether somebody else has changed or replaced what the node stands for.
func (n *node) outdatedBy(entry client.Entry) bool {
	return entry.Inode != n.entry.Inode || !entry.IsDir() && entry.Version > n.entry.Version && !n.committing
}

// refresh takes the attributes of an entry that does not outdate the node.
func (n *node) refresh(entry client.Entry, asked time.Time) {
	switch {
	case n.known.After(asked) || !entry.IsDir() && entry.Version != n.entry.Version:
	case n.dirty:
		n.entry.Attributes, n.known = entry.Attributes, asked
	default:
		n.entry, n.known = entry, asked
	}
}

func (fs *fileSystem) locked(do func()) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	do()
}

func (fs *fileSystem) node(id uint64) *node {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return fs.nodes[id]
}

// child returns nil unless the name has a node.
func (fs *fileSystem) child(dir *node, name string) *node {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	return dir.children[name]
}

// entry returns what is known of a node, with the path that it has now.
func (fs *fileSystem) entry(n *node) client.Entry {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	entry := n.entry
	entry.Path = n.path()
	return entry
}

// pathIn returns the path of a name in a directory, or for "" that of the node itself.
func (fs *fileSystem) pathIn(n *node, name string) (string, error) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	whole := path.Join(n.path(), name)
	switch {
	case !n.attached():
		return "", syscall.ESTALE // the kernel then looks the whole path up again
	case len(name) > dfs.MaxNameLength || len(whole) > dfs.MaxPathLength:
		return "", syscall.ENAMETOOLONG
	}
	return whole, nil
}

// at calls do with the result of pathIn, which no rename through this mount changes meanwhile.
func (fs *fileSystem) at(n *node, name string, do func(path string) error) error {
	fs.moving.RLock()
	defer fs.moving.RUnlock()
	path, err := fs.pathIn(n, name)
	if err != nil {
		return err
	}
	return do(path)
}

// learn takes what the cluster has said of a name, and tells the kernel of its node.
func (fs *fileSystem) learn(dir *node, name string, entry client.Entry, asked time.Time, out *fuse.EntryOut) *node {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	n := dir.children[name]
	if n == nil || n.outdatedBy(entry) && !n.known.After(asked) {
		fs.lastID++
		n = &node{id: fs.lastID, entry: entry}
		fs.nodes[n.id] = n
		n.attach(dir, name)
	}
	n.refresh(entry, asked)
	n.lookups++
	valid := max(0, fs.config.AttrTimeout-time.Since(asked))
	out.NodeId, out.Attr = n.id, fs.attrOf(n)
	out.SetEntryTimeout(valid)
	out.SetAttrTimeout(valid)
	return n
}

// lookup asks the cluster what a name stands for. The caller holds moving.
func (fs *fileSystem) lookup(dir *node, name, path string, out *fuse.EntryOut) (*node, error) {
	asked := time.Now()
	entry, err := fs.c.Lstat(fs.ctx, path)
	if err == nil {
		return fs.learn(dir, name, entry, asked, out), nil
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if n := dir.children[name]; n != nil && missing(err) && !n.known.After(asked) {
		n.detach()
	}
	return nil, err
}

// Lookup implements fuse.RawFileSystem. That a name is missing is never cached.
func (fs *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	dir := fs.node(in.NodeId)
	var retrying bool
	fs.locked(func() { retrying = fs.retries[in.Pid] != nil && fs.retries[in.Pid].name == name })
	err := fs.at(dir, name, func(path string) error {
		if retrying {
			return fs.lookupToOpen(in.Pid, dir, name, path, out)
		}
		_, err := fs.lookup(dir, name, path, out)
		return err
	})
	if err != nil {
		fs.takeRetry(in.Pid).drop() // no open will follow
	}
	return fs.status(err)
}

// Forget implements fuse.RawFileSystem.
func (fs *fileSystem) Forget(id, lookups uint64) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if n := fs.nodes[id]; n != nil && n.parent != nil {
		if n.lookups -= lookups; n.lookups == 0 {
			n.detach()
			delete(fs.nodes, id)
		}
	}
}
