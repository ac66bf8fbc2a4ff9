package simulation

import (
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/cmd/internal/members"
	"github.com/dfs-go/dfs-go/cmd/internal/server/serverdir"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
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
