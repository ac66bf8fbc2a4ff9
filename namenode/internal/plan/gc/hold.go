package gc

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// Hold says what garbage stays on DataNodes that have space, so that namespace backups can be
// restored with their files, and downloads can end. The zero value holds nothing back.
type Hold struct {
	Since uint64 // the log index from which on garbage is held back; 0 holds nothing back
	// ForNewestBackup holds back only what the newest backup may refer to.
	ForNewestBackup bool
	// ForBackupsAfter adds to that what any backup after this time may refer to, unless it is zero.
	ForBackupsAfter time.Time
	// ForDownloads adds the chunks that a download may still need, unless it is nil.
	ForDownloads interface{ MayNeed(dfs.ChunkID) bool }
	// Disks tells how many bytes a DataNode has on disks that hang or have failed. It may be nil.
	Disks interface{ BytesOnFailing(fsm.NodeNum) int64 }
}

// priority is the order in which a DataNode deletes held garbage when less than a fifth of its space is
// free. The newest backup comes last: a day of a database's older backups would otherwise push it out.
type priority int

const (
	notHeld      priority = iota
	recentUse             // held for an older backup, or for a download
	newestBackup          // held for the newest backup
	unaffordable          // above all garbage: a node that affords only this keeps none
)

// priorityOf returns why garbage is held back, or notHeld. It is also used for an orphan, which counts as garbage
// since its first report: a chunk is forgotten with its last replica, and comes back as an orphan if the disk of
// that replica was only away.
func (h Hold) priorityOf(s *fsm.State, g *fsm.Garbage) priority {
	switch {
	case h.Since == 0 || g.Since < h.Since:
		return notHeld
	case !h.ForNewestBackup || s.NewestBackupMayHave(g): // without ForNewestBackup, all is held
		return newestBackup
	case !h.ForBackupsAfter.IsZero() && s.RecentBackupMayHave(g, h.ForBackupsAfter):
		return recentUse
	case h.ForDownloads != nil && h.ForDownloads.MayNeed(g.ID) && wasInFile(s, g.ID):
		return recentUse
	}
	return notHeld
}

// wasInFile tells whether a file ever had the chunk: only then does the state know its size.
func wasInFile(s *fsm.State, id dfs.ChunkID) bool {
	chunk, _ := s.Chunk(id)
	return chunk.Size > 0
}

// working returns a node without the bytes on its failing disks. Such a disk reports no free space,
// but it is not full.
func (h Hold) working(n fsm.Node) fsm.Node {
	if h.Disks != nil {
		n.Used -= h.Disks.BytesOnFailing(n.Num)
	}
	return n
}

// Census is the bytes of garbage on each DataNode, by how long a Hold keeps them. Chunks that no
// file ever had are of unknown size, and count as empty.
type Census struct {
	hold  Hold
	nodes map[fsm.NodeNum]*nodeCensus
}

// nodeCensus is a DataNode and its garbage at one moment. Compared with the free space of a later
// moment, scratch files that were written and deleted in between would count as data.
type nodeCensus struct {
	fsm.Node
	bytes [unaffordable]int64 // of its garbage, by priority
}

// Count takes a Census. The time it takes grows with the garbage.
func (h Hold) Count(s *fsm.State) *Census {
	c := &Census{hold: h, nodes: make(map[fsm.NodeNum]*nodeCensus)}
	for _, node := range s.Nodes() {
		c.nodes[node.Num] = &nodeCensus{Node: h.working(node)}
	}
	s.GarbageAfter(0, func(g fsm.Garbage) bool {
		level := h.priorityOf(s, &g)
		chunk, _ := s.Chunk(g.ID)
		for _, num := range g.Replicas {
			if node := c.nodes[num]; node != nil {
				node.bytes[level] += chunk.Size
			}
		}
		return true
	})
	return c
}

// affords returns the lowest priority of the garbage that a node keeps. It deletes held garbage only if
// it could not afford it at the Census and cannot now: it may have been starting then.
func (c *Census) affords(n *fsm.Node) priority {
	now := nodeCensus{Node: c.hold.working(*n)}
	then := c.nodes[n.Num]
	if then == nil { // the node is newer than the Census
		return now.affords()
	}
	now.bytes = then.bytes
	return min(then.affords(), now.affords())
}

// affords returns the lowest priority of the garbage that a node can keep with a fifth of its space
// free. Garbage of a lower priority counts as free, because it is deleted after its grace period.
// Otherwise a burst of scratch files would push out what a backup needs.
func (n *nodeCensus) affords() priority {
	if n.Service != fsm.InService {
		return unaffordable
	}
	var leaving int64 // bytes of the garbage below the priority lowest
	for lowest := recentUse; lowest < unaffordable; lowest++ {
		leaving += n.bytes[lowest-1]
		if 4*(n.Free+leaving) >= n.Used-leaving { // free space is at least a fifth of free and used together
			return lowest
		}
	}
	return unaffordable
}

// Garbage returns all that a DataNode had, held back or not.
func (c *Census) Garbage(num fsm.NodeNum) (all int64) {
	if node := c.nodes[num]; node != nil {
		for _, bytes := range node.bytes {
			all += bytes
		}
	}
	return all
}

// Bytes returns how much is held back on each DataNode that takes commands and can afford some, and
// how much garbage those have in all.
func (c *Census) Bytes(s *fsm.State) (held, all map[fsm.NodeNum]int64) {
	held = make(map[fsm.NodeNum]int64)
	all = make(map[fsm.NodeNum]int64)
	if c == nil {
		return held, all
	}
	for _, node := range plan.NodesOf(s) {
		counted, lowest := c.nodes[node.Num], c.affords(&node.Node)
		if counted == nil || !node.Reliable() || lowest == unaffordable {
			continue
		}
		for level, bytes := range counted.bytes {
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
