package reclaim

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
)

// Hold says what garbage stays on DataNodes that have space, so that namespace backups can be
// restored with their files. The zero value holds nothing back.
type Hold struct {
	Since uint64 // the log index from which on garbage is held back
	// ForNewestBackup holds back only what the newest backup may refer to.
	ForNewestBackup bool
	// ForBackupsAfter adds to that what any backup after this time may refer to, unless it is zero.
	ForBackupsAfter time.Time
}

// priority orders garbage by how long a DataNode that fills up keeps it.
type priority int

const (
	notHeld      priority = iota
	olderBackup           // stays while a quarter of the space is free
	newestBackup          // stays while a fifth is free
	unaffordable          // no garbage has it
)

func (h Hold) priorityOf(s *fsm.State, g *fsm.Garbage) priority {
	switch {
	case h.Since == 0 || g.Since < h.Since:
		return notHeld
	case !h.ForNewestBackup || s.NewestBackupMayHave(g):
		return newestBackup
	case !h.ForBackupsAfter.IsZero() && s.RecentBackupMayHave(g, h.ForBackupsAfter):
		return olderBackup
	}
	return notHeld
}

// priorityOfOrphan is priorityOf for a chunk that the state does not know. Garbage is forgotten with
// its last replica, and comes back as an orphan if that replica's disk was only away. A backup
// can need such an orphan only if it counts as incomplete.
func (h Hold) priorityOfOrphan(s *fsm.State, o fsm.Orphan) priority {
	if s.NamespaceBackups().Lost == 0 && !s.IncompleteBackups().After(h.ForBackupsAfter) {
		return notHeld
	}
	return h.priorityOf(s, &fsm.Garbage{ID: o.ID, Since: o.Since})
}

// Census is the bytes of garbage on each DataNode, by how long a Hold keeps them. Chunks that no
// file ever had are of unknown size, and count as empty.
type Census struct {
	nodes map[fsm.NodeNum]*nodeCensus
}

// nodeCensus is a DataNode and its garbage at one moment. Compared with the free space of a later
// moment, scratch files that were written and deleted in between would count as data.
type nodeCensus struct {
	fsm.Node
	bytes [unaffordable]int64
}

// Count takes a Census. The time it takes grows with the garbage.
func (h Hold) Count(s *fsm.State) *Census {
	c := &Census{nodes: make(map[fsm.NodeNum]*nodeCensus)}
	for _, node := range s.Nodes() {
		c.nodes[node.Num] = &nodeCensus{Node: node}
	}
	s.GarbageAfter(0, func(g fsm.Garbage) bool {
		held := h.priorityOf(s, &g)
		chunk, _ := s.Chunk(g.ID)
		for _, num := range g.Replicas {
			if node := c.nodes[num]; node != nil {
				node.bytes[held] += chunk.Size
			}
		}
		return true
	})
	return c
}

// on returns what was counted of a node. If the Census is nil or older than the node, it has no garbage.
func (c *Census) on(n *fsm.Node) *nodeCensus {
	if c != nil && c.nodes[n.Num] != nil {
		return c.nodes[n.Num]
	}
	return &nodeCensus{Node: *n}
}

// affords returns the lowest priority of the garbage that a node keeps. It gives garbage up only if
// it could not afford it at the Census and cannot now: it may have been starting then.
func (c *Census) affords(n *fsm.Node) priority {
	then := c.on(n)
	now := nodeCensus{Node: *n, bytes: then.bytes}
	return min(then.affords(), now.affords())
}

// affords returns the lowest priority of the garbage that a node has space for. Garbage of a lower
// priority counts as free, because it is deleted after its grace period. Otherwise a burst of
// scratch files would push out what a backup needs.
func (n *nodeCensus) affords() priority {
	leaving := n.bytes[notHeld]
	if n.Service != fsm.InService || !n.Writable && leaving == 0 {
		return unaffordable
	}
	if 3*(n.Free+leaving) >= n.Used-leaving {
		return olderBackup
	}
	leaving += n.bytes[olderBackup]
	if 4*(n.Free+leaving) >= n.Used-leaving {
		return newestBackup
	}
	return unaffordable
}

// Bytes returns how much is held back on each DataNode that takes commands and can afford some, and
// how much garbage those have in all.
func (c *Census) Bytes(s *fsm.State) (held, all map[fsm.NodeNum]int64) {
	held = make(map[fsm.NodeNum]int64)
	all = make(map[fsm.NodeNum]int64)
	for _, node := range s.Nodes() {
		lowest := c.affords(&node)
		if !reliable(&node) || lowest == unaffordable {
			continue
		}
		for level, bytes := range c.on(&node).bytes {
			all[node.Num] += bytes
			if priority(level) >= lowest {
				held[node.Num] += bytes
			}
		}
	}
	return held, all
}

// Bytes returns how much the hold keeps on each DataNode. The time it takes grows with the garbage.
func (h Hold) Bytes(s *fsm.State) map[fsm.NodeNum]int64 {
	held, _ := h.Count(s).Bytes(s)
	return held
}
