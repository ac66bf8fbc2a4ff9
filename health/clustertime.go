package health

import (
	"fmt"
	"time"
)

// maxHarmlessLead is how far the cluster's time may be ahead of the leader's clock without need for an operator.
const maxHarmlessLead = time.Hour

// clusterTime reports a jump of the leader's clock, or a difference between that clock and the
// cluster's time. Only a person can tell whether the clock is right.
func (e *evaluator) clusterTime() {
	advice := fmt.Sprintf("That clock says %s. If this is right, run `dfs admin accept-clock`. If not, correct the clock.", e.Time.UTC().Format("2006-01-02 15:04 UTC"))
	if e.TimeAhead == 0 {
		if !e.ClockJumpedFrom.IsZero() {
			e.add(ClusterTimeOff, AtRisk, e.Leader,
				fmt.Sprintf("Nothing expires, because %s was off for days after %s, or its clock has jumped ahead.", e.Leader, e.ClockJumpedFrom.UTC().Format(time.DateOnly)), advice)
		}
		return
	}
	state := AtRisk
	difference := Span(-e.TimeAhead) + " behind"
	if e.TimeAhead > 0 {
		difference = Span(e.TimeAhead) + " ahead of"
		if e.TimeAhead <= maxHarmlessLead.Seconds() {
			state = Repairing
		}
	}
	e.add(ClusterTimeOff, state, e.Leader,
		fmt.Sprintf("The cluster's time is %s the clock of %s, so changes get other dates and nothing expires.", difference, e.Leader), advice)
}
