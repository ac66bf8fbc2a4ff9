package simulation

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/members"
	"github.com/dfs-go/dfs-go/server/serverdir"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// A server that stops without the other voters in its file cannot find a cluster that one of them continues.
func TestServersRememberAllVotersWhileANewLeaderReplaysItsLog(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		time.Sleep(10 * time.Second) // for a round of each server
		want := slices.Sorted(slices.Values(w.NameNodes()))

		w.PowerCut()
		for _, id := range w.Servers() {
			w.SlowDisks(id, 200*time.Millisecond) // the replay begins when the leader's first entry is committed
		}
		w.Start()
		for began := time.Now(); time.Since(began) < 30*time.Second; time.Sleep(50 * time.Millisecond) {
			for _, id := range w.Servers() {
				got := members.Read(filepath.Join(w.Dir(id), serverdir.Members))
				slices.Sort(got)
				if !slices.Equal(got, want) {
					t.Fatalf("%v after the start, %s remembers %v; want %v", time.Since(began), id, got, want)
				}
			}
		}
		w.awaitVoters("s1", "s2", "s3")
	})
}

// A server that was the only voter, as after a restore, has only its file of members to find the others by.
func TestTheFirstVoterRejoinsIfItLosesItsMetaDirJustAfterTheOthersHaveJoined(t *testing.T) {
	for _, phase := range []time.Duration{0, time.Second, 2 * time.Second} { // of its rounds
		t.Run(phase.String(), func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				w := watchVotes(t, withVoters("1", ""), withVoters("1", ""), withVoters("1", ""))
				w.Stop("s2", "s3")
				w.run("admin", "config", "set", "voters", "3")
				time.Sleep(10*time.Second + phase)
				w.Start("s2", "s3")
				w.awaitVoters("s1", "s2", "s3")
				w.Kill("s1")
				w.must(os.RemoveAll(filepath.Join(w.Dir("s1"), "meta")))
				w.Start("s1")
				w.WaitReady()
				w.awaitVoters("s1", "s2", "s3")
			})
		})
	}
}
