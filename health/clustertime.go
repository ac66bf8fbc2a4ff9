package health

import (
	"fmt"
	"time"
)

// catchesUp is how far the cluster's time may be ahead without need for an operator.
const catchesUp = time.Hour

// clusterTime reports a jump of the leader's clock, or a difference between that clock and the
// cluster's time. Only a person can tell whether the clock is right.
func (j *evaluator) clusterTime() {
	advice := fmt.Sprintf("That clock says %s. If this is right, run `dfs admin accept-clock`. If not, correct the clock.", j.Time.UTC().Format("2006-01-02 15:04 UTC"))
	if j.TimeAhead == 0 {
		if !j.ClockJumpedFrom.IsZero() {
			j.add(ClusterTimeOff, AtRisk, j.Leader,
				fmt.Sprintf("Nothing expires, because %s was off for days after %s, or its clock has jumped ahead.", j.Leader, j.ClockJumpedFrom.UTC().Format(time.DateOnly)), advice)
		}
		return
	}
	state, difference := AtRisk, Span(-j.TimeAhead)+" behind"
	if j.TimeAhead > 0 {
		difference = Span(j.TimeAhead) + " ahead of"
		if j.TimeAhead <= catchesUp.Seconds() {
			state = Repairing
		}
	}
	j.add(ClusterTimeOff, state, j.Leader,
		fmt.Sprintf("The cluster's time is %s the clock of %s, so changes get other dates and nothing expires.", difference, j.Leader), advice)
}
