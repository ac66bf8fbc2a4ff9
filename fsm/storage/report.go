package storage

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm/chunk"
	"github.com/dfs-go/dfs-go/fsm/fleet"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file applies the reports that DataNodes send with their heartbeats. A report lists the chunks added and
// removed, with the count and digest of all that the DataNode holds. The state keeps the same two sums, and
// asks for a full inventory when they differ. doc.go explains orphans and unconfirmed replicas.

// Bounds of what DataNodes can make the chunk map keep. They hold from level 2 on.
// docs/decisions/0024-bounds-of-the-state.md explains the numbers.
const (
	// MaxReplicas bounds the DataNodes that are said to hold one chunk: twice as many
	// as any file may have. Reports of further replicas are ignored.
	MaxReplicas = 2 * dfs.MaxReplication
	// maxOrphans bounds the orphans of all DataNodes, and MaxOrphansEach those of one DataNode. Further orphans
	// are not recorded. The reports of their DataNode then disagree with the state, so it is told to delete no orphan.
	maxOrphans     = 1 << 22
	MaxOrphansEach = 1 << 20
)

// UnconfirmedGrace is how long, in clock milliseconds, a replica that is
// known from a commit may be missing from its node's inventories: the
// node's report of the new chunk may still be on its way.
const UnconfirmedGrace = 30_000

// Report is what one DataNode reported in a heartbeat.
type Report struct {
	Node          chunk.NodeNum
	Incarnation   uint64 // counts the node's starts
	Seq           uint64 // numbers the reports of one start
	Capacity      int64  // bytes
	Used          int64  // bytes
	Free          int64  // bytes
	Writable      bool
	Count         int64      // chunks the node says it holds
	Digest        dfs.Digest // of those chunks
	Added         []dfs.ChunkID
	Removed       []dfs.ChunkID
	Corrupt       []dfs.ChunkID
	InventoryDone bool // this report ends a full inventory
}

// Code writes or reads the report as it stands in the log.
func (r *Report) Code(x *codec.Coder) {
	codec.Node(x, &r.Node)
	x.Uint(&r.Incarnation)
	x.Uint(&r.Seq)
	x.Int(&r.Capacity)
	x.Int(&r.Used)
	x.Int(&r.Free)
	x.Bool(&r.Writable)
	x.Int(&r.Count)
	x.Uint64((*uint64)(&r.Digest))
	x.ChunkIDs(&r.Added)
	x.ChunkIDs(&r.Removed)
	x.ChunkIDs(&r.Corrupt)
	x.Bool(&r.InventoryDone)
}

// EncodedSize returns how many bytes the report takes in a Heartbeats command.
func (r *Report) EncodedSize() int {
	var x codec.Coder
	r.Code(&x)
	return len(x.Bytes())
}

// TakeReport applies one node's report, and tells whether a full inventory of the node is needed. A report from
// another start of the node is ignored. A report that is older than the last applied one counts only as a sign of life.
func (l *ChunkMap) TakeReport(now Moment, r *Report) (needInventory bool) {
	old, ok := l.Nodes.Present(r.Node)
	if !ok || r.Incarnation != old.Incarnation {
		return false
	}
	n := *old
	n.Liveness = fleet.Up
	n.LastHeartbeat = now.Clock
	n.Healed = false
	if n.Seq == 0 { // the first report of this start
		n.RestartUntil = 0
	}
	// An equal Seq is applied too: it is another part of a long report, or a repetition, which changes nothing.
	if r.Seq >= n.Seq {
		n.Seq = r.Seq
		n.Capacity, n.Used, n.Free = r.Capacity, r.Used, r.Free
		n.Writable = r.Writable
		n.Count = r.Count
		l.changeReplicas(now, &n, r)
		n.Inventoried = n.Held == r.Count && n.Digest == r.Digest
	}
	l.Nodes.Rows.Set(n.Num, &n)
	return !n.Inventoried
}

func (l *ChunkMap) changeReplicas(now Moment, n *fleet.Row, r *Report) {
	for _, id := range r.Removed {
		l.dropReplica(now, n, id)
	}
	for _, id := range r.Corrupt {
		l.dropDamaged(now, n, id)
	}
	for _, id := range r.Added {
		l.addReplica(now, n, id)
	}
	if r.InventoryDone {
		l.dropUnconfirmed(now, n)
	}
}

// addReplica takes note that the node itself says it holds the chunk.
func (l *ChunkMap) addReplica(now Moment, n *fleet.Row, id dfs.ChunkID) {
	c, known := l.Chunks.Get(id)
	if !known {
		l.addOrphan(now, n, id)
		return
	}
	l.dropOrphan(n, id) // in old snapshots, a known chunk can also be an orphan
	count := c.ReplicaCount()
	if now.Bounded && count >= MaxReplicas && !c.HeldBy(n.Num) {
		return
	}
	if added := c.AddReplica(n.Num); !added { // the replica was known: the report may confirm it
		if _, unconfirmed := l.Unconfirmed.Delete(Replica{Node: n.Num, Chunk: id}); unconfirmed {
			n.Hold(id)
		}
		return
	}
	l.Chunks.Set(id, c)
	n.Hold(id)
	if count == 0 { // its first replica, so it is promised no longer
		l.Open.Promise(c.Upload, -1)
	}
}

func (l *ChunkMap) addOrphan(now Moment, n *fleet.Row, id dfs.ChunkID) {
	if _, known := l.Orphans.Get(OrphanReplica{Node: n.Num, Chunk: id}); known {
		return
	}
	full := n.Orphans >= MaxOrphansEach || l.Orphans.Len() >= maxOrphans
	if now.Bounded && full {
		return
	}
	l.Orphans.Set(OrphanReplica{n.Num, id, now.Index})
	n.Orphans++
	l.countUnissued(id)
	n.Hold(id)
}

// countUnissued counts one more DataNode that holds an orphan, if this history did not issue the orphan's ID.
// Such a chunk comes from a history that was given up, and is kept aside.
func (l *ChunkMap) countUnissued(id dfs.ChunkID) {
	nodes, unissued := l.Unissued.Get(id)
	if unissued || id >= l.NextChunk || l.IsLost(id) {
		l.Unissued.Set(id, nodes+1)
	}
}

// dropOrphan undoes addOrphan. It does nothing if the node has no such orphan.
func (l *ChunkMap) dropOrphan(n *fleet.Row, id dfs.ChunkID) {
	if _, known := l.Orphans.Delete(OrphanReplica{Node: n.Num, Chunk: id}); !known {
		return
	}
	n.LetGo(id)
	n.Orphans--
	if nodes, unissued := l.Unissued.Get(id); unissued && nodes > 1 {
		l.Unissued.Set(id, nodes-1)
	} else {
		l.Unissued.Delete(id)
	}
}

// dropDamaged drops a replica that the node has found damaged. The chunk lists the node as Damaged until it gets a
// new replica.
func (l *ChunkMap) dropDamaged(now Moment, n *fleet.Row, id dfs.ChunkID) {
	if dropped := l.dropReplica(now, n, id); !dropped {
		return
	}
	c, known := l.Chunks.Get(id)
	if !known { // it was unused, and dropReplica has taken it out of the table
		return
	}
	if now.Bounded && len(c.Damaged()) >= MaxReplicas {
		return
	}
	c.AddDamaged(n.Num)
	l.Chunks.Set(id, c)
}

// dropReplica takes note that the node does not hold the chunk any more, as a replica or as an orphan. It returns true
// if it has removed a replica of a known chunk.
func (l *ChunkMap) dropReplica(now Moment, n *fleet.Row, id dfs.ChunkID) bool {
	l.dropOrphan(n, id)
	c, known := l.Chunks.Get(id)
	if !known {
		return false
	}
	if !c.DropReplica(n.Num) {
		return false
	}
	if _, unconfirmed := l.Unconfirmed.Delete(Replica{Node: n.Num, Chunk: id}); !unconfirmed {
		n.LetGo(id) // the node's sums include only confirmed replicas
	}
	l.Chunks.Set(id, c)
	if c.ReplicaCount() == 0 { // its last replica, so an open upload counts it as promised again
		l.Open.Promise(c.Upload, 1)
	}
	l.settle(now, id, &c)
	return true
}

// dropUnconfirmed drops the replicas that a full inventory of the node did not
// confirm in time.
func (l *ChunkMap) dropUnconfirmed(now Moment, n *fleet.Row) {
	var stale []dfs.ChunkID
	l.Unconfirmed.Ascend(Replica{Node: n.Num}, func(r Replica) bool {
		if r.Node == n.Num && r.olderThan(UnconfirmedGrace, now) {
			stale = append(stale, r.Chunk)
		}
		return r.Node == n.Num
	})
	for _, id := range stale {
		l.dropReplica(now, n, id)
	}
}

// olderThan tells whether the replica has been unconfirmed for longer than the given time. A replica with a date in
// the future counts as old too, because it dates from before the clock was set back.
func (r Replica) olderThan(milliseconds int64, now Moment) bool {
	return r.Since+milliseconds < now.Clock || r.Since > now.Clock
}

// Overdue tells whether a replica of the node, known from a commit, has
// waited for the node's own report for longer than age.
func (l *ChunkMap) Overdue(now Moment, num chunk.NodeNum, age time.Duration) bool {
	stale := false
	l.Unconfirmed.Ascend(Replica{Node: num}, func(r Replica) bool {
		if r.Node != num {
			return false
		}
		stale = r.olderThan(age.Milliseconds(), now)
		return !stale
	})
	return stale
}
