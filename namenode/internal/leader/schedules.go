package leader

import (
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	scheduleInterval = 250 * time.Millisecond
	scheduleRetry    = time.Minute // between visits to a directory within a slot, to retry failures
	scheduleBatch    = 64          // directories whose commands share log entries
	autoName         = dfs.ScheduledSnapshotLayout
)

// schedules takes and deletes the snapshots of dfs.Schedule. Time is cut into slots of the schedule's interval, and
// each slot gets one snapshot. Missed slots are not made up. Snapshots are deleted by count, not by age, so a wrong
// clock deletes none early.
type schedules struct {
	*group
	visited map[fsm.ScheduledDirectory]time.Time // when each was last looked at
}

func (d *schedules) round() { d.follow(d.now().UTC()) }

// follow visits the directories that are new, have entered a new slot, or were last visited scheduleRetry ago.
func (d *schedules) follow(now time.Time) {
	var all, due []fsm.ScheduledDirectory
	d.Read(func(s *fsm.State) { all = s.Schedules() })
	visited := make(map[fsm.ScheduledDirectory]time.Time, len(all))
	for _, dir := range all {
		last, known := d.visited[dir]
		if !known || !sameSlot(last, now, dir.Schedule) || now.Sub(last) > scheduleRetry {
			due = append(due, dir)
			last = now
		}
		visited[dir] = last
	}
	d.visited = visited
	for batch := range slices.Chunk(due, scheduleBatch) {
		var visits sync.WaitGroup
		for _, dir := range batch {
			visits.Go(func() { d.visit(dir, now) })
		}
		visits.Wait()
	}
}

// visit takes the snapshot of the present slot if it is missing, and deletes those that the schedule does not keep.
func (d *schedules) visit(dir fsm.ScheduledDirectory, now time.Time) {
	var taken []time.Time
	d.Read(func(s *fsm.State) { taken = autoSnapshots(s.SnapshotNames(dir.Inode)) })
	inThisSlot := func(t time.Time) bool { return sameSlot(t, now, dir.Schedule) }
	// Ignore snapshots of future slots, which were taken before the cluster's time was set back. They would count as
	// the newest, and crowd out all others.
	taken = slices.DeleteFunc(taken, func(t time.Time) bool { return t.After(now) && !inThisSlot(t) })
	if !slices.ContainsFunc(taken, inThisSlot) {
		if _, ok := d.Try("a snapshot schedule", &fsm.TakeSnapshot{Path: dir.Path, Name: now.Format(autoName)}); ok {
			taken = append(taken, now)
		}
	}
	for _, t := range surplus(taken, dir.Schedule) {
		if _, ok := d.Try("a snapshot schedule", &fsm.DeleteSnapshot{Path: dir.Path, Name: t.Format(autoName)}); !ok {
			return
		}
	}
}

func sameSlot(a, b time.Time, s dfs.Schedule) bool { return a.Unix()/s.Seconds == b.Unix()/s.Seconds }

// autoSnapshots returns the times in the names that a schedule has made.
func autoSnapshots(names []string) (taken []time.Time) {
	for _, name := range names {
		if t, err := time.Parse(autoName, name); err == nil && dfs.IsScheduledSnapshot(name) {
			taken = append(taken, t)
		}
	}
	return taken
}

// surplus returns the snapshots that a schedule does not keep. It keeps the newest Keep, and the first snapshot of
// each of the last KeepDaily days that have one. taken is sorted, oldest first.
func surplus(taken []time.Time, s dfs.Schedule) (drop []time.Time) {
	days := s.KeepDaily
	for i, t := range slices.Backward(taken) {
		firstOfDay := i == 0 || taken[i-1].Format(time.DateOnly) != t.Format(time.DateOnly)
		if firstOfDay && days > 0 {
			days--
		} else if int64(len(taken)-i) > s.Keep {
			drop = append(drop, t)
		}
	}
	return drop
}
