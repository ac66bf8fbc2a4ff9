package repair

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

// loads is how full the DataNodes will be when the commands under way are done.
type loads map[fsm.NodeNum]*load

// load is the bytes of a DataNode: used by chunks, and used plus free.
type load struct{ used, total int64 }

// newLoads returns the reported loads, plus the pending copies, less the pending trims.
func newLoads(nodes []plan.Node, pending *commands.Pending) loads {
	l := make(loads, len(nodes))
	for i := range nodes {
		n := &nodes[i]
		l[n.Num] = &load{n.Used, n.Used + n.Free}
	}
	for c := range commands.WorkOf[*Copy](pending.Open) {
		l.add(c.Target, c.Chunk.Size)
	}
	for t := range commands.WorkOf[*Trim](pending.Open) {
		l.add(t.Victim, -t.Chunk.Size)
	}
	return l
}

func (l loads) add(num fsm.NodeNum, bytes int64) {
	if n, known := l[num]; known {
		n.used += bytes
	}
}

// fill returns the used share of a node. A node that is unknown or reports no capacity counts as full.
func (l loads) fill(num fsm.NodeNum) float64 {
	n, known := l[num]
	if !known || n.total <= 0 {
		return 1
	}
	return float64(n.used) / float64(n.total)
}
