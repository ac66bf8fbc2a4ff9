package leader

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// idleIntervals is for how many heartbeat intervals reports with nothing new stay out of the log.
// An entry costs each NameNode four fsyncs once it is checkpointed, and another entry notes that it is durable.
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

// mayWait tells whether a report can stay out of the log, given the node's row in the state.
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
	// Other programs on the same file system change these all the time.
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

// replace is called with a report that goes into the log.
func (r *idleReports) replace(report *Report) {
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

// takeCurrent removes and returns the reports of the nodes whose next one is not due yet.
// An older report must not count as a sign of life.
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

// mark gives nodes the time of their last heartbeat, where the state has that of an earlier one.
func (r *idleReports) mark(nodes []fsm.Node, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range nodes {
		node := &nodes[i]
		report, ok := r.latest[node.Num]
		if !ok || report.Instance != node.Instance {
			continue
		}
		if report.received.After(node.LastHeartbeat) && !report.received.After(now) {
			node.LastHeartbeat = time.UnixMilli(report.received.UnixMilli())
		}
	}
}
