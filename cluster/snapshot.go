package cluster

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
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

// snapshotter owns the taking of snapshots, and knows whether one is overdue.
type snapshotter struct {
	life      *lifecycle
	raft      *raft.Raft
	dir       *raftdir.Dir
	threshold uint64
	interval  time.Duration

	mu    sync.Mutex
	after uint64    // the index of the last snapshot; guarded by mu
	since time.Time // when the next became due, zero while it is not; guarded by mu
}

// Disk tells how the directory is doing. It never waits for the disk. That a snapshot is overdue
// it can only tell a caller who asks now and then.
func (s *snapshotter) Disk() Disk {
	last, _ := strconv.ParseUint(s.raft.Stats()["last_snapshot_index"], 10, 64) // Raft has formatted it
	d := Disk{Free: s.dir.Free(), Unsaved: max(s.raft.AppliedIndex(), last) - last}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case d.Unsaved < s.threshold:
		s.since = time.Time{}
	case s.since.IsZero() || s.after != last:
		s.after, s.since = last, time.Now()
	default:
		d.SnapshotOverdue = time.Since(s.since) > 2*s.interval+overdueAfter
	}
	return d
}

// Snapshot makes a snapshot now and returns the index that the newest one
// covers. That nothing has happened since the last one is no error.
func (s *snapshotter) Snapshot(ctx context.Context) (uint64, error) {
	err := s.life.await(ctx, func() raft.Future { return s.raft.Snapshot() })
	switch {
	case err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot):
	case ctx.Err() != nil:
		return 0, dfs.Errorf(dfs.Timeout, "the snapshot is not finished yet: %w", err)
	default:
		return 0, dfs.Errorf(dfs.Unavailable, "cannot make a snapshot: %w", err)
	}
	index, err := s.dir.Snapshots.Last()
	if err != nil {
		return 0, dfs.Errorf(dfs.Internal, "cannot list the snapshots: %w", err)
	}
	return index, nil
}
