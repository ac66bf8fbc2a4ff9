package cluster

import (
	"strconv"
	"sync"
	"time"
)

// overdueAfter is how long a snapshot may be due, beyond the longest that Raft waits between two
// looks, before that is taken for a failure.
const overdueAfter = 5 * time.Minute

// Disk is how the directory of a member is doing.
type Disk struct {
	Free            int64  // bytes, as of the last look for room
	Unsaved         uint64 // log entries since the last snapshot
	SnapshotOverdue bool
}

// dueSnapshot is since when a snapshot has been due.
type dueSnapshot struct {
	mu    sync.Mutex
	after uint64    // the index of the last one; guarded by mu
	since time.Time // zero while none is due; guarded by mu
}

// Disk tells how the directory is doing. It never waits for the disk. That a snapshot is overdue
// it can only tell a caller who asks now and then.
func (g *Group) Disk() Disk {
	last, _ := strconv.ParseUint(g.raft.Stats()["last_snapshot_index"], 10, 64) // Raft has formatted it
	d := Disk{Free: g.dir.Free(), Unsaved: max(g.raft.AppliedIndex(), last) - last}
	g.due.mu.Lock()
	defer g.due.mu.Unlock()
	switch {
	case d.Unsaved < g.cfg.SnapshotThreshold:
		g.due.since = time.Time{}
	case g.due.since.IsZero() || g.due.after != last:
		g.due.after, g.due.since = last, time.Now()
	default:
		d.SnapshotOverdue = time.Since(g.due.since) > 2*g.cfg.SnapshotInterval+overdueAfter
	}
	return d
}
