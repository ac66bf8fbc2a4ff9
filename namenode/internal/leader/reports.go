package leader

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	reportWindow  = 100 * time.Millisecond // reports that come within it share a log entry
	maxReports    = 1024                   // in one window
	maxReportIDs  = 8192                   // chunk IDs in one part of a report
	maxReportsLen = 192 << 10              // bytes of reports in one entry
)

// Reports turns the chunk reports in DataNodes' heartbeats into log entries.
type Reports struct {
	*group
	liveness *Liveness
	idle     *idleReports
	incoming chan pendingReport
}

func newReports(g *group, liveness *Liveness, interval time.Duration) *Reports {
	return &Reports{group: g, liveness: liveness, idle: newIdleReports(interval), incoming: make(chan pendingReport)}
}

// Report is what a DataNode reports.
type Report struct {
	fsm.NodeReport
	Instance string                  // of the node that reports
	Page     *protocol.InventoryPage // to be compared with the state; nil for none
}

// pendingReport is a report on its way into the log.
type pendingReport struct {
	Report
	done chan<- reportOutcome // buffered
}

type reportOutcome struct {
	needInventory bool
	err           error
}

// Take puts a report into the log, waits until it is committed, and tells whether the DataNode must send its
// inventory. A report with nothing new usually stays out of the log, and Take then only confirms the leadership.
func (r *Reports) Take(ctx context.Context, report Report) (needInventory bool, err error) {
	endExcuse := r.liveness.excuse(report.Node)
	defer endExcuse()
	now := r.now()
	var node fsm.Node
	r.Read(func(s *fsm.State) { node, _ = s.NodeByNum(report.Node) })
	if r.idle.mayWait(&report, &node, now) {
		r.idle.keep(report, now)
		return false, r.ReadIndex(ctx) // a deposed leader must give no commands
	}
	r.idle.markLogged(&report)
	done := make(chan reportOutcome, 1)
	select {
	case r.incoming <- pendingReport{report, done}:
	case <-r.ctx.Done():
		return false, notLeader()
	case <-ctx.Done():
		return false, ctx.Err()
	}
	select {
	case result := <-done:
		return result.needInventory, result.err
	case <-r.ctx.Done():
		return false, notLeader()
	case <-ctx.Done():
		return false, ctx.Err()
	}
}

// collect turns the reports of each window into as few entries as
// possible.
func (r *Reports) collect() error {
	for {
		select {
		case <-r.ctx.Done():
			return r.ctx.Err()
		case first := <-r.incoming:
			batch := r.gather(first)
			r.record(r.withIdle(batch))
		}
	}
}

// gather returns the first report with those that arrive within reportWindow.
func (r *Reports) gather(first pendingReport) []pendingReport {
	batch := []pendingReport{first}
	window := time.NewTimer(reportWindow)
	defer window.Stop()
	for len(batch) < maxReports {
		select {
		case next := <-r.incoming:
			batch = append(batch, next)
		case <-window.C:
			return batch
		case <-r.ctx.Done():
			return batch
		}
	}
	return batch
}

// withIdle puts the idle reports before those of a batch. Nobody waits for their result.
func (r *Reports) withIdle(batch []pendingReport) []pendingReport {
	var idle []pendingReport
	for _, report := range r.idle.takeCurrent(r.now()) {
		idle = append(idle, pendingReport{report, make(chan reportOutcome, 1)})
	}
	return append(idle, batch...)
}

// record proposes the reports, in order, and answers those who wait.
func (r *Reports) record(batch []pendingReport) {
	var parts []fsm.NodeReport
	refused := make(map[int]error)
	s := r.Freeze() // to compare many inventories takes a while, and Apply must not wait
	for i := range batch {
		report := batch[i].NodeReport
		// The node may have been forgotten, or its disk replaced, while the report waited.
		switch node, ok := s.NodeByNum(report.Node); {
		case !ok:
			refused[i] = dfs.Errorf(dfs.Unavailable, "this DataNode has just been forgotten; with its next heartbeat it registers again")
			continue
		case node.Instance != batch[i].Instance:
			refused[i] = dfs.Errorf(dfs.Conflict, "another DataNode has taken the ID of this one")
			continue
		}
		if batch[i].Page != nil {
			addDifferences(s, &report, batch[i].Page)
		}
		parts = append(parts, split(report)...)
	}
	needInventory := make(map[fsm.NodeNum]bool)
	var failed error
	for len(parts) > 0 && failed == nil {
		fit := fittingReports(parts)
		var result fsm.Result
		result, failed = r.Propose(r.ctx, &fsm.Heartbeats{Reports: parts[:fit]}, fsm.RequestInfo{})
		for i := range parts[:fit] {
			needInventory[parts[i].Node] = false // the last part of a node's report decides
		}
		for _, num := range result.NeedInventory {
			needInventory[num] = true
		}
		parts = parts[fit:]
	}
	for i := range batch {
		if refused[i] != nil {
			batch[i].done <- reportOutcome{err: refused[i]}
			continue
		}
		batch[i].done <- reportOutcome{needInventory[batch[i].Node], failed}
	}
}

// fittingReports returns how many of the parts, at least one, fit into one entry.
func fittingReports(parts []fsm.NodeReport) int {
	size := 0
	for i := range parts {
		size += parts[i].EncodedSize()
		if size > maxReportsLen && i > 0 {
			return i
		}
	}
	return len(parts)
}

// addDifferences compares a page of a DataNode's inventory with the state, and adds the differences to the report.
// The page was taken together with the report's changes, so within its range of IDs it is the truth.
func addDifferences(s *fsm.State, report *fsm.NodeReport, page *protocol.InventoryPage) {
	isNew := make(map[dfs.ChunkID]bool, len(page.Chunks)) // for each chunk of the page: the state does not list it
	for _, id := range page.Chunks {
		isNew[id] = true
	}
	s.ReportedBetween(report.Node, dfs.ChunkID(page.After), dfs.ChunkID(page.Through), func(id dfs.ChunkID) {
		if _, inPage := isNew[id]; inPage {
			isNew[id] = false
		} else {
			report.Removed = append(report.Removed, id)
		}
	})
	for _, id := range page.Chunks {
		if isNew[id] {
			report.Added = append(report.Added, id)
		}
	}
	report.InventoryDone = page.Last
}

// split cuts a report into parts that fit into a log entry. Removed and corrupt chunks come before added ones, so
// that a chunk which was removed and added again ends as added. Only the last part can have InventoryDone.
func split(report fsm.NodeReport) []fsm.NodeReport {
	var parts []fsm.NodeReport
	part := report
	part.Added, part.Removed, part.Corrupt, part.InventoryDone = nil, nil, nil, false
	removed, corrupt, added := report.Removed, report.Corrupt, report.Added
	for len(removed)+len(corrupt)+len(added) > maxReportIDs {
		next, room := part, maxReportIDs
		next.Removed, removed = take(removed, &room)
		next.Corrupt, corrupt = take(corrupt, &room)
		next.Added, added = take(added, &room)
		parts = append(parts, next)
	}
	part.Removed, part.Corrupt, part.Added, part.InventoryDone = removed, corrupt, added, report.InventoryDone
	return append(parts, part)
}

// take splits off at most *remaining IDs, and subtracts their number from *remaining.
func take(ids []dfs.ChunkID, remaining *int) (taken, rest []dfs.ChunkID) {
	count := min(len(ids), *remaining)
	*remaining -= count
	return ids[:count], ids[count:]
}
