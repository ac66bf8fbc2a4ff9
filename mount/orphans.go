//go:build linux

package mount

import (
	"context"
	"maps"
	"sync"

	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// maxPinsForOrphans is the number of pins beyond which no further orphan is pinned. The session's remaining pins are
// left for open files.
const maxPinsForOrphans = 4096

// orphans are the files that this mount has deleted or replaced, and that the kernel still knows. A bind
// mount or an O_PATH descriptor can open them again, so they stay pinned.
type orphans struct {
	nodes   *inodes.Table[file]
	session *session

	mu     sync.Mutex
	pinned map[uint64]uint64 // inodes by node ID; each counts as one session.Use
}

func (o *orphans) has(n *node) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.pinned[n.ID] != 0
}

// keep holds the pin of a file until the kernel forgets its node. The caller holds the file's lock.
func (o *orphans) keep(ctx context.Context, n *node) (kept bool) {
	info := o.nodes.Info(n)
	if o.has(n) || o.session.pinCount() >= maxPinsForOrphans {
		return false
	}
	// A file with further hard links is no orphan. The kernel may cache its node for ever, and a pin would then keep
	// its space in use after the last link has gone.
	if info.Links > 1 || o.session.Use(ctx, info.Inode) != nil {
		return false
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pinned == nil {
		o.pinned = make(map[uint64]uint64)
	}
	o.pinned[n.ID] = info.Inode
	return true
}

// release undoes keep, if that was done.
func (o *orphans) release(id uint64) {
	o.mu.Lock()
	inode, kept := o.pinned[id]
	delete(o.pinned, id)
	o.mu.Unlock()
	if kept {
		o.session.Done(inode)
	}
}

// releaseForgotten releases the orphans whose nodes the kernel has forgotten.
func (o *orphans) releaseForgotten() {
	o.mu.Lock()
	all := maps.Clone(o.pinned)
	o.mu.Unlock()
	for id := range all {
		if o.nodes.Get(id) == nil {
			o.release(id)
		}
	}
}

func (s *session) pinCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pins)
}
