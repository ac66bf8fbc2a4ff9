package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// awaitFinding waits for one of a cause whose reason has these words.
func (w *voteWatch) awaitFinding(cause health.Cause, words string) *health.Status {
	w.t.Helper()
	return w.await("the status says: "+words, time.Minute, func(s *health.Status) bool {
		return slices.ContainsFunc(s.Findings, func(f health.Finding) bool { return f.Cause == cause && strings.Contains(f.Reason, words) })
	})
}

func TestALeaderThatIsOutgrownHandsOverAndRefusesNothing(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		small := Server{StateBytes: 500_000}
		w := watchVotes(t, small, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		w.run("admin", "transfer", "s1")
		for name := range strings.SplitSeq("abcdefghijkl", "") {
			w.run("touch", "/"+name)
			w.run("attr", "set", "/"+name, "note", strings.Repeat("x", 60_000))
		}
		status := w.awaitFinding(health.NameNodeUnfit, "s1 is not fit to lead: it has 488.3 KiB of memory")
		if status.Leader == "s1" || status.Has(health.LimitReached) {
			t.Errorf("%s leads, and the findings are %+v", status.Leader, status.Findings)
		}
		w.refusesClaim("s1 does not count", "s2")
		w.awaitClaim("s1")

		// A spare that is as small is not invited, and the status says why.
		w.AddServer(small)
		w.awaitFinding(health.SpareCannotJoin, "s4 could not take a vote: it has 488.3 KiB of memory")
	})
}

func TestOneLargeVoterDoesNotRaiseTheLimitOfTheNamespace(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{StateBytes: 500_000}, Server{StateBytes: 499_000})
		w.awaitVoters("s1", "s2", "s3")
		for _, leader := range []string{"s1", "s2", "s3"} {
			w.run("admin", "transfer", leader)
			time.Sleep(time.Second) // the last leader shares its last status for a moment
			var rejection error
			for i := 0; i < 12 && rejection == nil; i++ {
				name := fmt.Sprint("/", leader, "-", i)
				if _, rejection = w.Dfs("touch", name); rejection == nil {
					_, rejection = w.Dfs("attr", "set", name, "note", strings.Repeat("x", 60_000))
				}
			}
			if rejection == nil || !strings.Contains(rejection.Error(), "the namespace takes") {
				t.Fatalf("under %s, the last write ends with %v", leader, rejection)
			}
			status := w.awaitFinding(health.LimitReached, "The memory of s2 and s3 sets the limit.")
			if status.Leader != leader || status.Has(health.NameNodeUnfit) {
				t.Errorf("%s leads in place of %s, and the findings are %+v", status.Leader, leader, status.Findings)
			}
		}
		w.awaitClaim("s2") // for a restart with more memory
	})
}

func TestACutLinkBetweenFollowersHoldsBackTheRebootOfTheLeader(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		w.run("admin", "transfer", "s1")
		w.Net.Cut("s2", "s3")
		w.awaitFinding(health.NameNodeUnfit, "s2 is not fit to lead: it cannot reach s3")
		w.refusesClaim("it cannot reach s3", "s1")
		w.run("admin", "reboot-check", "s2")
		w.Net.Heal()
		w.awaitClaim("s1")
	})
}

func TestTheStatusTellsACutLinkFromAStoppedServer(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		w.run("admin", "transfer", "s1")
		w.Net.Cut("s1", "s3")
		status := w.awaitFinding(health.NameNodeDown, "s3 runs, and s2 reaches it, but its link to s1 is cut")
		if advice := strings.Join(status.Advice, " "); strings.Contains(advice, "systemctl start") {
			t.Errorf("the advice is: %s", advice)
		}
		w.Net.Heal()
		w.await("all is well", time.Minute, func(s *health.Status) bool { return s.State == health.Healthy })
		w.PowerCut("s3")
		for range 10 {
			w.await("s3 is never said to run", 0, func(s *health.Status) bool { return !strings.Contains(s.Reason, "runs") })
			time.Sleep(time.Second)
		}
	})
}
