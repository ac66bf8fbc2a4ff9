//go:build linux

package inodes

import (
	"time"

	"github.com/dfs-go/dfs-go/client"
)

// provisionalInode marks the st_ino of a file that is not uploaded yet. Its node keeps that.
const provisionalInode = 1 << 62

// AddQueued makes the node of an upload. It counts one lookup for the kernel, and for the
// uploader one of the file and one of its directory.
func (t *Table[F]) AddQueued(at Name[F], entry client.Entry) *Node[F] {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.lastID++
	n := &Node[F]{ID: t.lastID, lookups: 2, info: Plain(entry), queued: true, ino: provisionalInode | t.lastID}
	t.byID[n.ID], n.pages.cached, at.Dir.changed = n, true, time.Now()
	at.Dir.lookups++
	n.attach(at)
	return n
}

// EditQueued changes the node of an upload.
func (t *Table[F]) EditQueued(n *Node[F], size int64, set map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.info.Size, n.info.CTime = size, time.Now()
	n.setAttributes(set, nil)
}

// DropQueued frees the name of an upload that has ended.
func (t *Table[F]) DropQueued(n *Node[F]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n.queued = false
	t.abandon(n)
}
