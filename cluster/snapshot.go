package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// A snapshot of a small state is not worth its fsyncs before the log has grown by one of these.
	minSnapshotEntries = 8192
	minSnapshotBytes   = 64 << 20
	minSnapshotReplay  = time.Second

	// A snapshot is overdue when it has been due for longer than the sum of three times: the longest wait between
	// two checks, the time to write it at the speed slowestSnapshot, and the margin overdueAfter.
	overdueAfter    = 5 * time.Minute
	slowestSnapshot = 4 << 20 // bytes a second
)

// Disk is how the directory of a member is doing.
type Disk struct {
	Free            int64  // bytes, as of the last check of free space
	Unsaved         uint64 // log entries since the last snapshot
	SnapshotOverdue bool

	LogBytes      int64 // appended since Open
	SnapshotBytes int64 // written since Open

	SnapshotSize int64         // bytes of the last one
	LoadTime     time.Duration // of the last snapshot that was restored; 0 for none

	// Of the log's fsyncs in the last five minutes; zero when there were none.
	SyncMedian  time.Duration // of the last few
	SyncLongest time.Duration
}

// snapshotter owns the decision when to take a snapshot, and knows whether one is overdue.
type snapshotter struct {
	life       *lifecycle
	raft       *raft.Raft
	dir        *raftdir.Dir
	growth     *logGrowth
	threshold  uint64 // entries; 0 to go by time
	interval   time.Duration
	unreadable <-chan error // reports a snapshot that could not be read for a follower
	logger     hclog.Logger

	// Disk uses these to measure for how long the same snapshot has been due.
	mu       sync.Mutex
	dueSince time.Time // when Disk first found a snapshot due; zero while none is
	dueAfter uint64    // the index of the last snapshot at that time
}

// backlog is the part of the log that a restart would replay, and the cost of the snapshot before it.
type backlog struct {
	after        uint64 // the index of the last snapshot
	entries      uint64
	bytes        int64
	replay       time.Duration // how long the entries took to apply
	snapshotSize int64
	snapshotTime time.Duration // how long the last snapshot took to load, or else to write
}

// due tells whether it is time for a snapshot. Without a threshold, that is when the log would take as long to
// replay as the last snapshot took. So a restart at the worst moment takes about twice as long as one at the best,
// for a state of any size. Entries that cost next to no time are bounded by their size: a snapshot is also due when
// they take as many bytes as the last snapshot.
func (b backlog) due(threshold uint64) bool {
	if threshold > 0 {
		return b.entries >= threshold
	}
	worthwhile := b.entries >= minSnapshotEntries || b.bytes >= minSnapshotBytes || b.replay >= minSnapshotReplay
	costsMoreThanSnapshot := b.replay > b.snapshotTime || b.bytes >= b.snapshotSize
	return worthwhile && costsMoreThanSnapshot
}

func (s *snapshotter) backlog() backlog {
	last := lastSnapshot(s.raft)
	b := s.growth.sinceSnapshot()
	b.after = last
	b.entries = max(s.raft.AppliedIndex(), last) - last // 0 if the snapshot is ahead
	return b
}

// lastSnapshot returns the index of the snapshot that raft has last written or installed.
func lastSnapshot(r *raft.Raft) uint64 {
	index, _ := strconv.ParseUint(r.Stats()["last_snapshot_index"], 10, 64) // Raft has formatted it
	return index
}

// takeSnapshots runs until ctx ends. Its random waits keep the members from all
// writing at the same moment.
func (s *snapshotter) takeSnapshots(ctx context.Context) {
	for dfs.Sleep(ctx, s.interval+rand.N(s.interval)) == nil {
		if s.backlog().due(s.threshold) {
			_ = s.life.await(ctx, func() raft.Future { return s.raft.Snapshot() }) // raft logs a failure
		}
	}
}

// replaceLostSnapshots takes a new snapshot whenever the newest is reported unreadable, until ctx ends. It pauses
// after each attempt, so that a disk which damages every snapshot, or has no space for one, is not kept busy.
func (s *snapshotter) replaceLostSnapshots(ctx context.Context) {
	for {
		select {
		case cause := <-s.unreadable:
			s.logger.Error("a member needs the newest Raft snapshot, which cannot be read, so a new one is written; check the disk of the meta-dir", "error", cause)
		case <-ctx.Done():
			return
		}
		_ = s.life.await(ctx, func() raft.Future { return s.raft.Snapshot() }) // raft logs a failure
		if dfs.Sleep(ctx, s.interval) != nil {
			return
		}
		// Drop a report that came meanwhile, as it may be about the replaced snapshot. If the new snapshot is
		// unreadable too, raft's next attempt to send it causes another report.
		select {
		case <-s.unreadable:
		default:
		}
	}
}

// Disk tells how the directory is doing. It never waits for the disk. It detects an overdue snapshot only if it is
// called regularly, because it measures from the first call that found the snapshot due.
func (s *snapshotter) Disk() Disk {
	b, stats := s.backlog(), s.dir.Stats()
	d := Disk{
		Free: s.dir.Free(), Unsaved: b.entries, LogBytes: stats.LogBytes, SnapshotBytes: stats.SnapshotBytes,
		SyncMedian: stats.SyncMedian, SyncLongest: stats.SyncLongest,
		SnapshotSize: b.snapshotSize, LoadTime: s.growth.lastLoad(),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case !b.due(s.threshold): // none is due
		s.dueSince = time.Time{}
	case s.dueSince.IsZero() || s.dueAfter != b.after: // one has become due since the last call
		s.dueSince = time.Now()
		s.dueAfter = b.after
	default: // the same one is still due; takeSnapshots sleeps up to two intervals
		writing := time.Duration(b.snapshotSize/slowestSnapshot) * time.Second
		d.SnapshotOverdue = time.Since(s.dueSince) > 2*s.interval+writing+overdueAfter
	}
	return d
}

// Snapshot makes a snapshot now and returns the index that the newest one
// covers. That nothing has happened since the last one is no error.
func (s *snapshotter) Snapshot(ctx context.Context) (uint64, error) {
	err := s.life.await(ctx, func() raft.Future { return s.raft.Snapshot() })
	switch {
	case err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot): // the newest snapshot is up to date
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

// logGrowth counts the bytes applied since the last snapshot, and the time that they took.
// A restart replays them, and so counts them again.
type logGrowth struct {
	mu           sync.Mutex
	applied      logCost // of all entries since Open
	covered      logCost // the part of applied that the last snapshot contains
	snapshotSize int64
	snapshotTime time.Duration
	loadTime     time.Duration
}

type logCost struct {
	bytes int64
	time  time.Duration
}

func (g *logGrowth) add(bytes int64, took time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.applied.bytes += bytes
	g.applied.time += took
}

// begin notes that a snapshot of the present state begins; no entry may be being applied. The caller calls stored
// once that snapshot is on the disk. From then on, the growth counts from the point at which begin was called.
func (g *logGrowth) begin() (stored func(size int64, took time.Duration)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	at := g.applied
	return func(size int64, took time.Duration) {
		g.mu.Lock()
		defer g.mu.Unlock()
		if at.bytes >= g.covered.bytes { // otherwise a newer snapshot, a leader's, was installed meanwhile
			g.covered = at
			g.snapshotSize = size
			g.snapshotTime = took
		}
	}
}

// loaded says that a snapshot has replaced the state.
func (g *logGrowth) loaded(size int64, took time.Duration) {
	stored := g.begin() // the snapshot covers all that was applied so far
	stored(size, took)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.loadTime = took
}

func (g *logGrowth) lastLoad() time.Duration {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.loadTime
}

// sinceSnapshot returns the backlog without its fields after and entries, which only raft knows.
func (g *logGrowth) sinceSnapshot() backlog {
	g.mu.Lock()
	defer g.mu.Unlock()
	return backlog{
		bytes: g.applied.bytes - g.covered.bytes, replay: g.applied.time - g.covered.time,
		snapshotSize: g.snapshotSize, snapshotTime: g.snapshotTime,
	}
}

// measuredSnapshot reports its size and its time once it is stored.
type measuredSnapshot struct {
	raft.FSMSnapshot
	stored func(size int64, took time.Duration)
}

// Persist is part of raft.FSMSnapshot.
func (m measuredSnapshot) Persist(sink raft.SnapshotSink) error {
	began := time.Now()
	counted := &countingSink{SnapshotSink: sink}
	if err := m.FSMSnapshot.Persist(counted); err != nil {
		return err
	}
	// Only a closed snapshot is stored. Raft closes the sink again later, which is harmless.
	if err := sink.Close(); err != nil {
		return err
	}
	m.stored(counted.bytes, time.Since(began))
	return nil
}

type countingSink struct {
	raft.SnapshotSink
	bytes int64
}

// Write is part of raft.SnapshotSink.
func (s *countingSink) Write(p []byte) (int, error) {
	n, err := s.SnapshotSink.Write(p)
	s.bytes += int64(n)
	return n, err
}
