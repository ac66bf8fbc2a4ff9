//go:build linux

package inodes

import (
	"time"

	"github.com/dfs-go/dfs-go/client"
)

// provisionalInode is set in the made-up st_ino of a file that is not uploaded yet. The node keeps that number.
const provisionalInode = 1 << 62

// AddQueued makes the node of a new file that waits for its upload. It counts two lookups of the node, for the kernel
// and for the uploader, and one lookup of the directory, for the uploader.
func (t *Table[F]) AddQueued(at Name[F], entry client.Entry) *Node[F] {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastID++
	n := &Node[F]{ID: t.lastID, lookups: 2, info: Plain(entry), queued: true, ino: provisionalInode | t.lastID}
	n.pages.cached = true
	t.byID[n.ID] = n
	at.Dir.namesChangedAt = time.Now()
	at.Dir.lookups++
	n.attach(at)
	return n
}

// EditQueued sets the size and some attributes of a queued node, and advances its ctime.
func (t *Table[F]) EditQueued(n *Node[F], size int64, set map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.info.Size, n.info.CTime = size, time.Now()
	n.setAttributes(set, nil)
}

// DropQueued abandons a queued node after its upload has ended, so that the next lookup of its name asks the cluster.
func (t *Table[F]) DropQueued(n *Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.queued = false
	t.abandon(n)
}
