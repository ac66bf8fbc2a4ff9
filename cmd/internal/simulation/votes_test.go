package simulation

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
)

// voteWatch reads the status of a bed, as an operator does.
type voteWatch struct {
	*Bed
	operator *admin.Client
}

func watchVotes(t *testing.T, servers ...Server) *voteWatch {
	b := New(t, servers...)
	return &voteWatch{b, admin.New(b.Client())}
}

func votersIn(s *health.Status) (names []string) {
	for _, server := range s.ServerList() {
		if server.Votes() {
			names = append(names, server.Name)
		}
	}
	return names
}

// await returns the first status of a leader for which something holds.
func (w *voteWatch) await(what string, within time.Duration, holds func(*health.Status) bool) *health.Status {
	w.t.Helper()
	for began := time.Now(); ; time.Sleep(time.Second) {
		status, err := w.operator.Status(w.t.Context())
		if err == nil && status.Leader != "" && holds(&status) {
			return &status
		}
		if time.Since(began) > within {
			w.t.Fatalf("waited in vain until %s: the voters are %v, the plan is %+v, and the findings are %+v; %v", what, votersIn(&status), status.Votes, status.Findings, err)
		}
	}
}

func (w *voteWatch) awaitVoters(want ...string) {
	w.t.Helper()
	w.await("the voters are "+strings.Join(want, " "), time.Minute, func(s *health.Status) bool {
		return slices.Equal(votersIn(s), want) && len(s.NameNodes) == len(want) && !s.Has(health.NameNodeDown)
	})
}

func (w *voteWatch) run(args ...string) string {
	w.t.Helper()
	output, err := w.Dfs(args...)
	w.must(err)
	return output
}

func (w *voteWatch) glob(id, pattern string) []string {
	w.t.Helper()
	found, err := filepath.Glob(filepath.Join(w.Dir(id), pattern))
	w.must(err)
	return found
}

func TestADeadVoterKeepsItsVoteUntilASpareHasTakenOne(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		squatter, err := w.Net.Host("s4").Listen(t.Context(), w.Address("s4", RaftPort))
		w.must(err)
		w.PowerCut("s3")
		time.Sleep(5 * time.Minute)
		status := w.await("the spare is a finding", time.Minute, func(s *health.Status) bool { return s.Has(health.SpareCannotJoin) })
		if voters := votersIn(status); !slices.Equal(voters, []string{"s1", "s2", "s3"}) || status.State != health.AtRisk {
			t.Fatalf("the voters are %v, and the cluster is %s", voters, status.State)
		}

		w.must(squatter.Close())
		w.await("the spare votes", 2*time.Minute, func(s *health.Status) bool {
			if len(votersIn(s)) < 3 {
				t.Fatalf("the group has shrunk to %v", votersIn(s))
			}
			return slices.Equal(votersIn(s), []string{"s1", "s2", "s4"}) && !s.Has(health.SpareCannotJoin)
		})
		events := w.run("admin", "events")
		for _, want := range []string{"automatic The cluster added s4 to the Raft group.", "automatic The cluster took server s3 out of the Raft group, because it does not respond."} {
			if !strings.Contains(events, want) {
				t.Errorf("the events lack %q:\n%s", want, events)
			}
		}

		// The old voter returns as a spare, and takes the vote that an operator vacates.
		w.Start("s3")
		virtual.Eventually(t, "s3 has set its meta-dir aside", func() bool { return len(w.glob("s3", "meta.old-*")) == 1 })
		w.run("admin", "remove", "s4")
		w.awaitVoters("s1", "s2", "s3")
	})
}

func TestARemovalByAnOperatorLastsWhateverTheServerSees(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		time.Sleep(5 * time.Second)
		reconnect := w.Isolate("s3")
		w.run("admin", "remove", "s3")
		time.Sleep(30 * time.Second)
		reconnect()
		virtual.Eventually(t, "s3 stays out", func() bool { return strings.Contains(w.Log("s3"), "continues without a NameNode") })
		w.Stop("s3")
		w.Start("s3")
		time.Sleep(20 * time.Second)
		w.awaitVoters("s1", "s2")
		w.must(os.RemoveAll(filepath.Join(w.Dir("s3"), "meta")))
		w.awaitVoters("s1", "s2", "s3")
	})
}

func TestTheNumberOfVotersBelongsToTheCluster(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		all := []string{"s1", "s2", "s3", "s4", "s5"}
		w := watchVotes(t, Server{}, Server{}, Server{}, Server{}, Server{Flags: []string{"--voters", "5"}})
		w.awaitVoters(all...)

		// A server without the flag gets its vote back, also from a leader that has never heard the flag.
		w.Kill()
		w.must(os.RemoveAll(filepath.Join(w.Dir("s2"), "meta")))
		w.Start(all[:4]...)
		w.await("s2 votes again", time.Minute, func(s *health.Status) bool {
			return slices.Equal(votersIn(s), all) && s.NameNodes[1].Reachable && s.Votes.Wanted == 5
		})
		w.Start("s5")
		w.run("admin", "config", "set", "voters", "3", "--override-files")
		w.await("three are left", time.Minute, func(s *health.Status) bool { return len(s.NameNodes) == 3 })
		w.run("admin", "config", "set", "voters", "7", "--override-files")
		w.await("the status misses two", time.Minute, func(s *health.Status) bool {
			return slices.ContainsFunc(s.Findings, func(f health.Finding) bool { return strings.Contains(f.Reason, "5 of 7 voters") })
		})
	})
}

func TestAVoteThatMovesLeavesTheAuditLogAndNoCurrentBackup(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		a := Server{Rack: "a"}
		w := watchVotes(t, a, a, a)
		w.run("admin", "config", "set", "audit", "true")
		time.Sleep(3 * time.Second)
		for _, id := range []string{"s3", "s2", "s1"} {
			w.run("admin", "transfer", id)
			w.run("mkdir", "/made-at-"+id)
		}
		virtual.Eventually(t, "s3 has a backup", func() bool { return len(w.glob("s3", "backups/*.dfsbackup")) > 0 })
		w.AddServer(Server{Rack: "b"})
		w.AddServer(Server{Rack: "c"})
		w.awaitVoters("s1", "s4", "s5")
		for _, id := range []string{"s2", "s3"} {
			virtual.Eventually(t, id+" is a spare", func() bool { return len(w.glob(id, "meta.old-*")) == 1 && len(w.glob(id, "backups/*.dfsbackup")) == 0 })
			w.must(os.RemoveAll(w.glob(id, "meta.old-*")[0]))
		}
		if len(w.glob("s3", "backups/outdated/*.dfsbackup")) == 0 {
			t.Error("the backups of s3 are gone")
		}
		for id, name := range map[string]string{"s1": "meta/audit.log", "s2": "audit.log", "s3": "audit.log"} {
			if lines, err := os.ReadFile(filepath.Join(w.Dir(id), name)); !strings.Contains(string(lines), "/made-at-"+id) {
				t.Errorf("%s of %s lacks its line: %v", name, id, err)
			}
		}
	})
}
