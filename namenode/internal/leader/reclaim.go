package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/gc"
)

const (
	reclaimInterval = time.Second
	reclaimShare    = 10     // a round takes at most 1/reclaimShare of the time
	reclaimLook     = 50_000 // pieces of garbage, and orphans, that a round examines
	// reclaimCommands is how many commands to delete small chunks may be under way on a DataNode: as many as one
	// heartbeat can report.
	reclaimCommands = dfs.MaxChunksPerReport / protocol.MaxCommandChunks
)

// reclaimer is the task that finds chunks which no file and no upload uses, and queues commands to delete them.
type reclaimer struct {
	*group
	held  *HeldBack
	stock *Stock

	// Only the task's goroutine uses these.
	grace  *gc.Grace     // tells what has been garbage for long enough
	period time.Duration // of grace
	cursor gc.Cursor
	limits gc.Limits
	next   time.Time // no planning before then; see reclaimShare
}

func newReclaimer(g *group, held *HeldBack) *reclaimer {
	period := g.settings().Duration(clusterconfig.ReclaimGrace)
	return &reclaimer{
		group: g, held: held,
		period: period,
		grace:  gc.NewGrace(period),
		limits: gc.Limits{Look: reclaimLook, PerNode: protocol.MaxCommandChunks, Small: reclaimCommands},
	}
}

// round is one round of the task.
func (d *reclaimer) round() {
	if d.queue.Pending().Count(protocol.CommandDelete) > 0 {
		state := d.Freeze()
		settle(d.group, state.Nodes(), gc.CheckIn(state))
	}
	var applied uint64
	var garbage, orphans int
	d.Read(func(s *fsm.State) {
		applied = s.AppliedIndex()
		garbage, orphans = s.Reclaimable()
	})
	now := time.Now()
	period := d.settings().Duration(clusterconfig.ReclaimGrace)
	if period != d.period { // all garbage gets the new period in full
		d.period, d.grace = period, gc.NewGrace(period)
	}
	d.grace.Record(now, applied)
	if d.paused() {
		return
	}
	if !d.recordBackups() { // the chunks of an unrecorded backup would not be held back
		return
	}
	if now.Before(d.next) || garbage+orphans == 0 {
		return
	}
	cutoff := d.grace.Cutoff(now) // the log index up to which garbage is past its grace period; 0 for none
	if cutoff == 0 {
		return
	}
	// What is issued must follow from a state that is not stale.
	if d.ReadIndex(d.ctx) != nil {
		return
	}
	d.issue(cutoff, d.Freeze())
	d.next = now.Add(reclaimShare * time.Since(now))
}

// paused tells whether deletion is suspended, because the NameNodes were rolled back.
func (d *reclaimer) paused() bool { return d.self.RolledBack() }

// recordBackups records in the state the namespace backups that members have reported, so that their chunks are held
// back. It returns false if that fails. It is safe for concurrent use.
func (d *reclaimer) recordBackups() bool {
	for _, note := range d.self.MemberBackups() {
		skip := false
		d.Read(func(s *fsm.State) {
			// A note with log indexes beyond the state cannot be recorded, and must not stop deletion for ever.
			impossible := max(note.Begun, note.Complete) > s.AppliedIndex()
			skip = impossible || s.KnowsBackups(note.Begun, note.Complete)
		})
		if skip {
			continue
		}
		if _, ok := d.Try("noting a backup", &note); !ok {
			return false
		}
		d.stock.drop() // new files with IDs from the old stock would seem older than the backup
	}
	return true
}

// RecordBackups has the state know of all namespace backups now, and not at the next round. A failure
// is only logged, because that round tries again.
func (d *Leader) RecordBackups() {
	if !d.reclaim.paused() {
		d.reclaim.recordBackups()
	}
}

// issue plans deletions of the garbage up to the log index cutoff, and queues them.
func (d *reclaimer) issue(cutoff uint64, state *fsm.State) {
	d.limits.Census = d.held.counted().census
	d.limits.Hold = d.held.hold(state, d.held.lastReleased())
	plan := gc.Plan(state, cutoff, d.queue.Pending(), d.limits, &d.cursor)
	d.queue.Add(d.running.Now(), gc.Commands(plan)...)
	count := 0
	for _, o := range plan {
		count += len(o.Chunks)
	}
	if count > 0 {
		d.logger.Debug("chunks are ordered to be deleted", "replicas", count, "datanodes", len(plan))
	}
}
