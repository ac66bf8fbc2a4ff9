package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// failedStarts is how many processes of a member must have died before catching up with the log to make a crash
// loop. A single one may be an operator's restart during a long load of the state.
const failedStarts = 2

// absence tracks a member that is not up to date with the log, to detect a crash loop. The zero value is no absence.
//
// A member that responds does not count as unresponsive, however long it takes to load the state. But a member that
// dies in every load responds most of the time, and never votes. So once failedStarts processes have died, the last
// at least goneAfter into the absence, the whole absence counts as silence, until the member is up to date again.
type absence struct {
	since       time.Time
	incarnation uint64 // of the process that responded last
	deaths      int
	crashLoop   bool
}

// observe returns the absence of a member after one more status.
func (a absence) observe(status *health.Status, n *health.NameNode, now time.Time) absence {
	if n.Reachable && n.Follows == status.Leader && !isBehind(status, n) {
		return absence{}
	}
	if a.since.IsZero() {
		a.since = now
	}
	if !n.Reachable {
		return a
	}
	if a.incarnation != 0 && a.incarnation != n.Incarnation {
		a.deaths++
		a.crashLoop = a.deaths >= failedStarts && now.Sub(a.since) >= goneAfter
	}
	a.incarnation = n.Incarnation
	return a
}

// isBehind tells whether a member reports that it has not applied what all members should have.
func isBehind(status *health.Status, n *health.NameNode) bool {
	for _, leader := range status.NameNodes {
		if leader.ID == status.Leader && leader.Fitness != nil && n.Fitness != nil {
			return leader.Fitness.Settled > n.Fitness.Applied
		}
	}
	return false
}
