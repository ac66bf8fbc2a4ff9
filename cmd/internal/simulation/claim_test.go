package simulation

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// claimAtOnce lets all servers claim at the same moment, and returns those that get the turn.
func (w *voteWatch) claimAtOnce(meanwhile func()) (winners []string) {
	servers := w.Servers()
	failures := make([]error, len(servers))
	var claims sync.WaitGroup
	for i, id := range servers {
		claim := w.Command("", "admin", "reboot-check", "--claim", id)
		claims.Go(func() { _, _, failures[i] = claim(w.t.Context(), "") })
	}
	meanwhile()
	claims.Wait()
	for i, id := range servers {
		if failures[i] == nil {
			winners = append(winners, id)
		}
	}
	return winners
}

func (w *voteWatch) refusesClaim(words string, args ...string) {
	w.t.Helper()
	output, err := w.Dfs(append([]string{"admin", "reboot-check", "--claim"}, args...)...)
	if err == nil || !strings.Contains(output+err.Error(), words) {
		w.t.Fatalf("the claim of %s: %s%v; want a refusal with %q", args, output, err, words)
	}
}

func (w *voteWatch) awaitClaim(id string) {
	virtual.Eventually(w.t, id+" gets the turn", func() bool {
		_, err := w.Dfs("admin", "reboot-check", "--claim", id)
		return err == nil
	})
}

func TestServersTakeTurnsToReboot(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		for round := range 8 {
			winners := w.claimAtOnce(func() {
				if round > 0 { // the leader changes at another step of the claims each time
					time.Sleep(time.Duration(round*round-1) * time.Millisecond)
					w.run("admin", "transfer")
				}
			})
			// A server that has not yet heard of the new leader makes the check fail for the others.
			if len(winners) > 1 || len(winners) == 0 && round == 0 {
				t.Fatalf("in round %d the turn goes to %v", round, winners)
			}
			for _, id := range winners {
				w.run("admin", "server", "maintenance", id, "--end")
			}
			w.await("no mark is left", 0, func(s *health.Status) bool { return !s.Has(health.Maintenance) })
			time.Sleep(time.Second)
		}

		w.run("admin", "reboot-check", "--claim", "s2")
		w.run("admin", "transfer")
		w.refusesClaim("s2 has the turn", "s1", "--allow-outage")
		w.awaitClaim("s2")
		w.Stop("s2")
		w.refusesClaim("s2 has the turn", "s3")
		w.Start("s2")
		w.awaitClaim("s3")

		// s3 never reboots, and s1 never returns.
		w.run("admin", "reboot-check", "--claim", "s3", "--for", "1m")
		w.refusesClaim("s3 has the turn", "s1")
		time.Sleep(time.Minute)
		w.run("admin", "reboot-check", "--claim", "s1", "--for", "1m")
		w.Kill("s1")
		time.Sleep(time.Minute)
		w.refusesClaim("a majority is 2", "s2")
		w.Start("s1")

		w.run("admin", "server", "maintenance", "s3")
		w.refusesClaim("s3 is in maintenance", "s2")
		w.awaitClaim("s3")
	})
}

func TestAClaimFailsIfWritesWouldStop(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{})
		w.WaitReady()
		w.refusesClaim("--allow-outage", "s2")
		w.run("admin", "reboot-check", "--claim", "s2", "--allow-outage")
		w.refusesClaim("s2 has the turn", "s1", "--allow-outage")
		w.run("admin", "server", "maintenance", "s2", "--end")

		w.AddServer(Server{Disks: []int64{1 << 30}})
		w.awaitVoters("s1", "s2", "s3")
		w.FillDisk(w.Dirs("s3")[0], 0)
		w.await("s3 is full", time.Minute, func(s *health.Status) bool { return !s.DataNodes[2].Writable })
		w.run("admin", "reboot-check", "s2")
		w.refusesClaim("writes would fail", "s2", "--allow-outage")
		w.run("admin", "reboot-check", "--claim", "s3")
	})
}
