package storage

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxSweep bounds how many chunks one call of Sweep or DropLost looks at, because readers of the state wait meanwhile.
const MaxSweep = 1 << 16

// Sweep does one step of removing a forgotten DataNode from the state. It removes the DataNode from the next limit
// chunks, and drops up to limit of its orphans. The last step deletes the DataNode's row, and returns more as false.
func (l *ChunkMap) Sweep(now Moment, num chunk.NodeNum, limit int) (more bool, err error) {
	if limit < 1 || limit > MaxSweep {
		return false, dfs.Errorf(dfs.Invalid, "%d chunks cannot be looked at in one step: choose 1 to %d", limit, MaxSweep)
	}
	old, ok := l.Nodes.Rows.Get(num)
	if !ok || !old.Forgotten {
		return false, nil // swept already
	}
	n := *old
	held, more := l.advanceSweep(&n, limit)
	for _, id := range held {
		l.dropReplica(now, &n, id)
		l.forgetDamaged(n.Num, id)
	}
	orphans := l.orphansOf(n.Num, limit)
	for _, id := range orphans {
		l.dropOrphan(&n, id)
	}
	if more || len(orphans) == limit {
		l.Nodes.Rows.Set(n.Num, &n)
		return true, nil
	}
	l.Nodes.Rows.Delete(n.Num)
	return false, nil
}

// advanceSweep moves n.Swept on by up to limit chunks. It returns the passed chunks that list the node as a holder or
// as Damaged, and whether more chunks follow.
func (l *ChunkMap) advanceSweep(n *fleet.Row, limit int) (held []dfs.ChunkID, more bool) {
	count := 0
	l.Chunks.Ascend(n.Swept+1, func(id dfs.ChunkID, c *chunk.Chunk) bool {
		if count == limit {
			more = true
			return false
		}
		count++
		n.Swept = id
		if c.HeldBy(n.Num) || slices.Contains(c.Damaged(), n.Num) {
			held = append(held, id)
		}
		return true
	})
	return held, more
}

// forgetDamaged removes a node from the Damaged list of a chunk.
func (l *ChunkMap) forgetDamaged(num chunk.NodeNum, id dfs.ChunkID) {
	c, known := l.Chunks.Get(id)
	if !known || !slices.Contains(c.Damaged(), num) {
		return
	}
	others := slices.DeleteFunc(slices.Clone(c.Damaged()), func(n chunk.NodeNum) bool { return n == num })
	c.SetDamaged(others)
	l.Chunks.Set(id, c)
}

// orphansOf returns the first limit orphans on a node.
func (l *ChunkMap) orphansOf(num chunk.NodeNum, limit int) (ids []dfs.ChunkID) {
	l.Orphans.Ascend(OrphanReplica{Node: num}, func(o OrphanReplica) bool {
		if o.Node != num || len(ids) == limit {
			return false
		}
		ids = append(ids, o.Chunk)
		return true
	})
	return ids
}
