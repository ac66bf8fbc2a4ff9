package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The leader asks its witnesses every five seconds, so the firewall comes at different moments between two rounds.
func TestTheTimeToLeaveAFirewallDoesNotGrowWithTheVoters(t *testing.T) {
	const bound = 15 * time.Second
	for _, c := range []struct {
		voters, dead int
		outgoing     bool // too
	}{{3, 0, false}, {7, 1, false}, {3, 0, true}, {7, 1, true}} {
		t.Run(fmt.Sprintf("%+v", c), func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				w := watchVotes(t, slices.Repeat([]Server{withVoters(fmt.Sprint(c.voters), "")}, c.voters)...)
				w.awaitVoters(w.Servers()...)
				for round, leader := range []string{"s1", "s2", "s3"} {
					w.Start()
					w.awaitVoters(w.Servers()...)
					w.WaitReady()
					virtual.Eventually(t, leader+" leads", func() bool {
						_, err := w.Dfs("admin", "transfer", leader)
						return err == nil
					})
					time.Sleep(5100*time.Millisecond + time.Duration(round)*2*time.Second)
					for _, id := range w.Servers()[c.voters-c.dead:] {
						w.PowerCut(id)
					}
					lift := w.Net.Firewall(leader)
					liftOutgoing := func() {}
					if c.outgoing {
						liftOutgoing = w.Net.FirewallOutgoing(leader)
					}
					began := time.Now()
					w.run("mkdir", "/after-"+leader)
					t.Log("the write has taken", time.Since(began))
					if took := time.Since(began); took > bound {
						t.Errorf("with %s behind a firewall, a write has taken %s", leader, took)
					}
					lift()
					liftOutgoing()
				}
			})
		})
	}
}
