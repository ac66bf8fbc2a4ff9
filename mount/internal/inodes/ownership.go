//go:build linux

package inodes

import (
	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Ownership is the owner and the group that a file without its own inherits from the nearest directories above it.
// The fields are attributes as they are stored, and "" where no directory has one.
type Ownership struct {
	UID, GID  string
	GroupMode string // the mode of the directory that has the GID
}

// Complete tells whether no further directory can add anything.
func (o *Ownership) Complete() bool { return o.UID != "" && o.GID != "" }

// Add takes what is still missing from the next directory on the way to the root.
func (o *Ownership) Add(dir client.Attributes) {
	if o.UID == "" {
		o.UID, _ = dir.Get(dfs.AttrUID)
	}
	if gid, has := dir.Get(dfs.AttrGID); has && o.GID == "" {
		o.GID = gid
		o.GroupMode, _ = dir.Get(dfs.AttrMode)
	}
}

// SetAboveRoot sets the ownership that is inherited from the directories above the root of the mount.
func (t *Table[F]) SetAboveRoot(o Ownership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.aboveRoot = o
}

// ownershipAbove collects the ownership that a node inherits, walking up from its last name. The caller holds mu.
func (t *Table[F]) ownershipAbove(n *Node[F]) (o Ownership) {
	dir := n.last.Dir
	// The depth is bounded because renames by other clients can make outdated names form a cycle.
	for depth := 0; dir != nil && !o.Complete() && depth < dfs.MaxPathDepth; depth++ {
		o.Add(dir.info.Attributes)
		dir = dir.last.Dir
	}
	if o.UID == "" {
		o.UID = t.aboveRoot.UID
	}
	if o.GID == "" {
		o.GID = t.aboveRoot.GID
		o.GroupMode = t.aboveRoot.GroupMode
	}
	return o
}
