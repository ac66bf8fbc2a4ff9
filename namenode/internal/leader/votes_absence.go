package leader

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
)

// failedStarts is how many processes of a member must have ended, before they had caught up with the
// log, for a crash loop. One may be an operator's restart during a long load.
const failedStarts = 2

// absence is the time since a member last followed the log. The zero value is none.
//
// A member that responds is not unresponsive, however long its load takes. But one that dies in every load
// responds most of the time, and never votes. So a new process is no sign of life: when one more has
// died after goneAfter, the whole absence counts as silence, until the member follows the log again.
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
