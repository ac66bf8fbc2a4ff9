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

// affords returns the lowest priority of the garbage that a node has space for.
func affords(n *fsm.Node) priority {
	switch {
	case n.Service != fsm.InService || !n.Writable || 4*n.Free < n.Used:
		return unaffordable
	case 3*n.Free < n.Used:
		return newestBackup
	}
	return olderBackup
}

// Bytes returns how much the hold keeps on each DataNode that takes commands. Chunks that no file
// ever had are of unknown size, and count as empty. The time it takes grows with the garbage.
func (h Hold) Bytes(s *fsm.State) map[fsm.NodeNum]int64 {
	bytes := make(map[fsm.NodeNum]int64)
	lowest := make(map[fsm.NodeNum]priority)
	for _, node := range s.Nodes() {
		if reliable(&node) && affords(&node) != unaffordable {
			bytes[node.Num] = 0
			lowest[node.Num] = affords(&node)
		}
	}
	s.GarbageAfter(0, func(g fsm.Garbage) bool {
		held := h.priorityOf(s, &g)
		if held == notHeld {
			return true
		}
		chunk, _ := s.Chunk(g.ID)
		for _, num := range g.Replicas {
			if least, holds := lowest[num]; holds && held >= least {
				bytes[num] += chunk.Size
			}
		}
		return true
	})
	return bytes
}
