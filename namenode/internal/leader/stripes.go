package leader

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

// Stripes codes chunks as their storage policies say, and keeps the stripes whole. What is decided
// is in package striping. In a cluster without codes it only looks at the directories now and then.
type Stripes struct {
	*group
	config Config
	repair *Repair
	began  time.Time

	woken        atomic.Bool // the next round scans, if the last scan's pause is over
	outdated     atomic.Bool // a replication or a policy has changed since the last scan began
	busy         atomic.Bool // the planner has work
	missingSpace atomic.Int64
	toSplit      atomic.Int64
	scanTime     atomic.Int64 // nanoseconds

	// Only the task's goroutine uses these.
	inUse       bool           // the last scan met codes or stripes
	surveyed    *repair.Report // the last survey of Repair when the last scan began
	pause, rest time.Time      // the earliest and the latest time for the next scan

	mu      sync.Mutex // guards all that follows
	planner *striping.Planner
}

func newStripes(g *group, config Config, r *Repair) *Stripes {
	return &Stripes{group: g, config: config, repair: r, began: time.Now(), planner: striping.NewPlanner(g.queue, config.BalanceSlack, newDice())}
}

// Changed suspends trimming until all files have been looked at again.
func (d *Stripes) Changed() {
	d.outdated.Store(true)
	d.repair.flights.afterCoding.Store(0) // unknown until the next scan
	d.woken.Store(true)
}

// MissingSpace returns about how many bytes of free space are lacking to re-encode what must be.
func (d *Stripes) MissingSpace() int64 { return d.missingSpace.Load() }

// ToSplit returns about how many shards have yet to leave their pairs.
func (d *Stripes) ToSplit() int64 { return d.toSplit.Load() }

// ScanTime returns how long the last scan of all files took; 0 before the first.
func (d *Stripes) ScanTime() time.Duration { return time.Duration(d.scanTime.Load()) }

func (d *Stripes) round() {
	now, surveyed := time.Now(), d.repair.Surveyed()
	d.repair.watch() // its own round may be in a long survey
	// After the pause, a scan is due when the rest is over, when it was asked for, or when Repair has surveyed again.
	due := !now.Before(d.pause) && (!now.Before(d.rest) || d.woken.Load() || d.inUse && surveyed != d.surveyed)
	if !due && !d.busy.Load() {
		return
	}
	if due && !d.inUse && !d.needed(now) {
		return
	}
	// What is issued must follow from a state that is not stale.
	if d.ReadIndex(d.ctx) != nil {
		return
	}
	if due {
		d.surveyed = surveyed
		d.scan()
	}
	d.step()
}

// needed sets inUse to whether a cluster that had no codes and no stripes has some now, and returns it. If not, it
// schedules the next look.
func (d *Stripes) needed(now time.Time) bool {
	d.woken.Store(false)
	state := d.Freeze()
	d.inUse = state.StripeCount() > 0 || state.HasCodes()
	if !d.inUse {
		d.repair.flights.afterCoding.Store(math.MaxInt64) // coding will free nothing
		d.pause, d.rest = now.Add(d.config.surveyRest(time.Since(now))), now.Add(d.config.SurveyAnyway)
	}
	return d.inUse
}

// scan scans all files, and gives the findings to the planner. It holds no lock while it scans.
func (d *Stripes) scan() {
	d.woken.Store(false)
	changed := d.outdated.Swap(false) // before the view is taken
	began := time.Now()
	view := d.view(d.Freeze(), began)
	findings := striping.Scan(view)
	took := time.Since(began)
	d.scanTime.Store(int64(took))
	d.inUse = view.State.StripeCount() > 0 || view.State.HasCodes()
	d.pause = began.Add(max(d.config.SurveyPause, surveyShare*took))
	// Unasked scans take at most a hundredth of the time, and others a tenth.
	d.rest = began.Add(max(d.config.SurveyCalm, surveyShare*surveyShare*took))
	d.missingSpace.Store(findings.MissingSpace)
	d.repair.flights.afterCoding.Store(findings.AfterCoding)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.planner.Replace(findings, changed)
}

// step plans, and proposes what the plan needs.
func (d *Stripes) step() {
	now := time.Now()
	view := d.view(d.Freeze(), now)
	d.mu.Lock()
	proposals := d.planner.Step(view, d.running.Now())
	incoming, coding := d.planner.Incoming(), d.planner.Coding()
	d.mu.Unlock()
	d.repair.flights.setShards(incoming, coding)
	var all sync.WaitGroup // so that they share entries of the log
	for _, proposal := range proposals {
		all.Go(func() {
			result, err := d.Propose(d.ctx, proposal.Command, fsm.RequestInfo{})
			if err != nil {
				d.logger.Debug("a change of a stripe was refused, and is left to the next scan", "error", err)
				return
			}
			d.mu.Lock()
			defer d.mu.Unlock()
			d.planner.Applied(proposal, result)
		})
	}
	all.Wait()
	d.mu.Lock()
	defer d.mu.Unlock()
	logFailures(d.group, d.planner.Failures())
	d.busy.Store(d.planner.Busy())
	d.toSplit.Store(d.planner.ToSplit())
	if d.planner.OutOfMoves() {
		d.woken.Store(true)
	}
	if len(proposals) > 0 {
		d.woken.Store(true) // what was dissolved or dropped is to be coded again
		d.repair.Unsettle()
	}
}

func (d *Stripes) view(state *fsm.State, now time.Time) *striping.View {
	plain := d.repair.viewOf(state, false)
	copies, _ := d.repair.UnderWay()
	report := d.repair.Surveyed()
	view := &striping.View{
		State: state, Time: d.clock(), Nodes: plain.Nodes, Pairs: plain.Pairs,
		NoBalance: !d.settings().Bool(clusterconfig.Balance), Partition: repair.MassLossIn(plain), Outdated: d.outdated.Load(),
		NewLeader: now.Sub(d.began) < d.settings().Duration(clusterconfig.DownAfter) && countDown(state.Nodes()) > 0,
		Repairing: copies > 0 && report != nil && report.Under > report.Missing,
	}
	view.Pairs.Nodes = d.repair.pairNodes()
	d.mu.Lock()
	defer d.mu.Unlock()
	view.Trouble = d.planner.Trouble(d.running.Now())
	return view
}

// Account looks at all files of a state, and tells how those at and below a path are stored.
func (d *Stripes) Account(state *fsm.State, path dfs.Path, redundancy dfs.Redundancy) striping.Account {
	return striping.AccountFor(d.viewWithGarbage(state), path, redundancy)
}

// viewWithGarbage is the view by which a request is refused for lack of space.
func (d *Stripes) viewWithGarbage(state *fsm.State) *striping.View {
	view := d.view(state, time.Now())
	if undo := d.repair.flights.undo; undo != nil {
		view.Garbage = undo.freeable()
	}
	return view
}

// mayDrain returns an error if the drain of a DataNode could never finish. With strict, it refuses for too few
// DataNodes and for lack of space. Without, it refuses only for lack of space in a cluster with stripes, and it
// deletes the undo snapshots if that lets the drain finish.
func (d *Stripes) mayDrain(node *fsm.Node, strict bool) error {
	state := d.Freeze()
	lenient := !strict && state.StripeCount() == 0
	if lenient && !state.UndoHoldsAny() {
		return nil
	}
	outlook := striping.CheckDrain(d.viewWithGarbage(state), node.Num)
	if outlook != (striping.DrainOutlook{}) && state.UndoHoldsAny() {
		outlook = striping.CheckDrain(d.viewWithGarbage(state.WithoutUndo()), node.Num)
		if outlook == (striping.DrainOutlook{}) && !strict {
			return d.repair.flights.undo.giveWayAll("a DataNode is to be drained")
		}
	}
	switch {
	case lenient: // nothing is refused
	case strict && outlook.Replicas > 0:
		return dfs.Errorf(dfs.Conflict, "%s cannot be emptied: some files need %d DataNodes, and %d would be left working: add a DataNode or lower their replication, then drain it", node.ID, outlook.Replicas, outlook.Nodes)
	case outlook.MissingSpace > 0:
		return dfs.Errorf(dfs.NoSpace, "%s cannot be emptied: the DataNodes that could take its chunks lack %d MiB of free space: add a DataNode or a disk, or delete files, then drain it", node.ID, outlook.MissingSpace>>20+1)
	}
	return nil
}
