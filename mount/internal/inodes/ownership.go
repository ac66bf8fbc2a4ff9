//go:build linux

package inodes

import (
	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Ownership is what the nearest directories above something pass on to it. Its fields are attributes as they
// are stored, and "" where no directory has one.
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

// SetAboveRoot takes what the directories above the root have.
func (t *Table[F]) SetAboveRoot(o Ownership) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.aboveRoot = o
}

// ownershipAbove collects the ownership that a node inherits, walking up from its last name. The caller holds mu.
func (t *Table[F]) ownershipAbove(n *Node[F]) (o Ownership) {
	dir := n.last.Dir
	for depth := 0; dir != nil && !o.Complete() && depth < dfs.MaxPathDepth; depth++ { // renames elsewhere can make a ring of old names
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
