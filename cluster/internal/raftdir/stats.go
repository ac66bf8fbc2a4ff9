package raftdir

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	recentSyncs = 7               // of which the median is taken
	syncWindow  = 5 * time.Minute // after which an fsync says nothing about the disk any more
	entryHeader = 21              // bytes: index, term, type and checksum
)

// Stats is what a directory has written since it was opened, and how fast.
type Stats struct {
	LogBytes      int64 // of the entries appended, by EntrySize
	SnapshotBytes int64 // of the snapshots taken or installed

	// Of the journal's fsyncs in the last five minutes; zero when there were none.
	SyncMedian  time.Duration // of the last few
	SyncLongest time.Duration
}

// EntrySize is how many bytes an entry adds to the log.
func EntrySize(entry *raft.Log) int64 {
	return int64(entryHeader + len(entry.Data) + len(entry.Extensions))
}

// Stats returns the directory's counters and fsync times. It never waits for the disk.
func (d *Dir) Stats() Stats {
	s := Stats{LogBytes: d.Store.stats.logBytes.Load(), SnapshotBytes: d.Store.stats.snapshotBytes.Load()}
	s.SyncMedian, s.SyncLongest = d.Store.stats.syncTimes(time.Now())
	return s
}

// stats collects Stats.
type stats struct {
	logBytes, snapshotBytes atomic.Int64

	mu     sync.Mutex
	recent [recentSyncs]syncSample // a ring buffer of the last fsyncs, for the median
	count  int                     // fsyncs so far
	// longest has the fsyncs that may yet be the longest in the window, the oldest first. An fsync is dropped
	// when it leaves the window, or when a later one takes at least as long.
	longest []syncSample
}

type syncSample struct {
	at   time.Time
	took time.Duration
}

func (s *stats) recordSync(now time.Time, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	sample := syncSample{now, took}
	s.recent[s.count%recentSyncs] = sample
	s.count++
	s.longest = slices.DeleteFunc(s.longest, func(old syncSample) bool {
		return old.took <= took || now.Sub(old.at) > syncWindow
	})
	s.longest = append(s.longest, sample)
}

func (s *stats) syncTimes(now time.Time) (median, longest time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var times []time.Duration
	for _, sample := range s.recent[:min(s.count, recentSyncs)] {
		if now.Sub(sample.at) <= syncWindow {
			times = append(times, sample.took)
		}
	}
	if len(times) == 0 {
		return 0, 0
	}
	for _, sample := range s.longest {
		if now.Sub(sample.at) <= syncWindow {
			longest = max(longest, sample.took)
		}
	}
	slices.Sort(times)
	return times[(len(times)-1)/2], longest
}
