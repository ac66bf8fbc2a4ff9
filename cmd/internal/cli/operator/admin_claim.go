package operator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file implements 'dfs admin reboot-check --claim', with which servers reboot one at a time. The turn
// to reboot is a cluster-wide lock. It is recorded as a mark on a DataNode in the replicated state: the time
// until which the server is expected back (MaintenanceUntil), which a graceful stop sets too. A mark survives
// a change of leader, and ends with the server's next start or when its time is over.
//
// A claim goes through these steps:
//
//  1. Check that the server may stop, and that no other server is marked.
//  2. Mark the server.
//  3. Read a status that has this mark, and therefore all earlier ones. If no other server is marked, the
//     turn is won. Of two servers that claim at once, the later one thus always sees the other.
//  4. Otherwise the server whose name sorts first waits, and its rivals give way by removing their marks.
//  5. With the turn, check again: the first check may be older than another server's reboot.

const (
	defaultTurn = 10 * time.Minute // as long as repair waits after a graceful stop
	// rivalTimeout is how long a claim waits for rivals to remove their marks. A rival that has won keeps its mark.
	rivalTimeout = 10 * time.Second
)

// markedOthers returns the other DataNodes that carry a mark: they have the turn or are in maintenance.
func (v *stopVerdict) markedOthers(status *health.Status) (others []health.DataNode) {
	for _, n := range status.DataNodes {
		if !n.MaintenanceUntil.IsZero() && !slices.Contains(v.DataNodes, n.ID) {
			others = append(others, n)
		}
	}
	return others
}

// describeMark says why a DataNode is marked, and until when.
func describeMark(n health.DataNode) string {
	if n.Restarting {
		return fmt.Sprintf("%s has the turn until it is back, or until %s", n.ID, display.Time(n.MaintenanceUntil))
	}
	return fmt.Sprintf("%s is in maintenance until %s", n.ID, display.Time(n.MaintenanceUntil))
}

// giveWay refuses the turn because others are marked.
func (v *stopVerdict) giveWay(others []health.DataNode) {
	for _, n := range others {
		v.refuse(describeMark(n))
	}
}

// describeRivals names servers that were marked during this claim. Any of them may still give way.
func describeRivals(rivals []health.DataNode) string {
	var ids []string
	for _, n := range rivals {
		ids = append(ids, n.ID)
	}
	return strings.Join(ids, " and ") + " asked for the turn at the same time; try again"
}

// checkClaimable refuses daemons that cannot carry the mark.
func (v *stopVerdict) checkClaimable(status *health.Status) error {
	if len(v.DataNodes) == 0 {
		return dfs.Errorf(dfs.Conflict, "only a machine with a DataNode can claim a turn; check %s without --claim", v.who())
	}
	for _, n := range status.DataNodes {
		if slices.Contains(v.DataNodes, n.ID) && n.Service != admin.InService {
			return dfs.Errorf(dfs.Conflict, "%s is %s, so it cannot claim a turn; check it without --claim", n.ID, n.Service)
		}
	}
	return nil
}

// claim tries to get the turn for period, and sets ClaimedUntil if it succeeds. Otherwise it adds the reasons to the
// verdict and removes the marks that it has set. checked is the status on which step 1 has passed.
func (v *stopVerdict) claim(ctx context.Context, run *subcommand.Run, c *admin.Client, checked *health.Status, period time.Duration) error {
	if err := v.checkClaimable(checked); err != nil {
		return err
	}
	until, err := v.contend(ctx, c, period)
	if err == nil && v.passes() {
		v.ClaimedUntil = until
		return nil
	}
	// Remove the marks even after Ctrl-C, because they would hold up the other servers.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rivalTimeout)
	defer cancel()
	for _, n := range checked.DataNodes {
		markedBefore := !n.MaintenanceUntil.IsZero() // by an earlier claim or a maintenance; that mark must stay
		if !slices.Contains(v.DataNodes, n.ID) || markedBefore {
			continue
		}
		if err := c.EndMaintenance(ctx, n.ID); err != nil {
			run.Notice(fmt.Sprintf("the claim of %s may hold up other servers for %s, or until 'dfs admin server maintenance %[1]s --end': %[3]s", n.ID, period, err))
		}
	}
	if dfs.Unanswered(err) {
		return subcommand.NoResponse(err)
	}
	return err
}

// contend performs steps 2 to 5 of a claim, and returns the time at which the mark expires. A lost claim is not an
// error: its reason is added to the verdict.
func (v *stopVerdict) contend(ctx context.Context, c *admin.Client, period time.Duration) (until time.Time, err error) {
	for _, id := range v.DataNodes {
		if until, err = c.ExpectRestart(ctx, id, period); err != nil {
			return until, err
		}
	}
	last := v.DataNodes[len(v.DataNodes)-1] // a status that has the last mark of this claim has all its marks
	hasMark := func(n health.DataNode) bool {
		return n.ID == last && !until.IsZero() && !n.MaintenanceUntil.Before(until)
	}
	for began := time.Now(); ; {
		status, err := subcommand.SettledStatus(ctx, c)
		if err != nil {
			return until, err
		}
		confirmed := status.Leader != "" && slices.ContainsFunc(status.DataNodes, hasMark)
		rivals := v.markedOthers(&status)
		rivalSortsFirst := slices.ContainsFunc(rivals, func(n health.DataNode) bool { return n.ID < v.DataNodes[0] })
		timedOut := time.Since(began) > rivalTimeout
		rivalHasTurn := timedOut && len(rivals) > 0 // else the rival would have removed its mark by now
		switch {
		case confirmed && len(rivals) == 0: // the turn is won: step 5
			return until, v.check(ctx, c, &status)
		case rivalSortsFirst || rivalHasTurn:
			v.refuse(describeRivals(rivals))
			return until, nil
		case timedOut:
			v.refuse("no leader has confirmed the claim")
			return until, nil
		}
		if err := dfs.Sleep(ctx, pollInterval); err != nil {
			return until, err
		}
	}
}
