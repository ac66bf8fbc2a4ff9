package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// idleIntervals is the number of heartbeat intervals for which reports with nothing new may stay out of the log.
// That saves writes: each entry costs every NameNode four fsyncs, and leads to another entry that notes it as durable.
const idleIntervals = 15

// idleReports keeps the reports that have not been logged because they say nothing new, so that an
// idle cluster seldom writes to its disks. They go into the next entry of reports.
type idleReports struct {
	interval time.Duration // of heartbeats

	mu     sync.Mutex
	latest map[fsm.NodeNum]idleReport // guarded by mu
	logged map[fsm.NodeNum]dfs.Digest // of each node's last report that went into the log; guarded by mu
}

type idleReport struct {
	Report
	received time.Time // in the cluster's time
}

func newIdleReports(interval time.Duration) *idleReports {
	return &idleReports{interval: interval, latest: make(map[fsm.NodeNum]idleReport), logged: make(map[fsm.NodeNum]dfs.Digest)}
}

// mayWait tells whether a report can stay out of the log. It can if it says the same as the node's row in the state,
// and that row's last heartbeat is recent.
func (r *idleReports) mayWait(report *Report, node *fsm.Node, now time.Time) bool {
	if report.Page != nil || len(report.Added)+len(report.Removed)+len(report.Corrupt) > 0 {
		return false
	}
	if node.Instance != report.Instance || node.Incarnation != report.Incarnation {
		return false
	}
	if node.Liveness != fsm.Up || !node.Inventoried || node.Writable != report.Writable {
		return false
	}
	if node.Chunks != report.Count || !r.loggedDigestIs(report) || node.Used != report.Used {
		return false
	}
	// Other programs on the same file system change the free space and the capacity all the time.
	tolerance := min(node.Free, report.Free) / 25 // 4%
	if distance(node.Free, report.Free) > tolerance || distance(node.Capacity, report.Capacity) > tolerance {
		return false
	}
	return now.Sub(node.LastHeartbeat).Abs() < idleIntervals*r.interval
}

func distance(a, b int64) int64 { return max(a, b) - min(a, b) }

// keep remembers a report that stays out of the log, in place of the node's earlier one.
func (r *idleReports) keep(report Report, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.latest[report.Node] = idleReport{report, now}
}

// markLogged notes that a report goes into the log, and drops the node's idle report, which is older.
func (r *idleReports) markLogged(report *Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.latest, report.Node)
	r.logged[report.Node] = report.Digest
}

func (r *idleReports) loggedDigestIs(report *Report) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	digest, ok := r.logged[report.Node]
	return ok && digest == report.Digest
}

// takeCurrent removes and returns the idle reports that are at most one heartbeat interval old. It leaves out older
// reports, because logging a report counts as a sign of life.
func (r *idleReports) takeCurrent(now time.Time) (current []Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for num, report := range r.latest {
		if now.Sub(report.received).Abs() <= r.interval {
			current = append(current, report.Report)
			delete(r.latest, num)
		}
	}
	return current
}

// mark sets each node's LastHeartbeat to the time of its idle report, if that is newer than the state's value.
func (r *idleReports) mark(nodes []fsm.Node, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range nodes {
		node := &nodes[i]
		report, ok := r.latest[node.Num]
		if !ok || report.Instance != node.Instance {
			continue
		}
		inFuture := report.received.After(now) // the cluster's time was set back
		if report.received.After(node.LastHeartbeat) && !inFuture {
			node.LastHeartbeat = time.UnixMilli(report.received.UnixMilli())
		}
	}
}
