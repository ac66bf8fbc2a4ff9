package simulation

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/test/testbed/membership"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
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

// keepMargin judges every change of the Raft group from now until check is called. None may leave
// fewer voters than that, nor a smaller margin than they have while these servers are down.
func (w *voteWatch) keepMargin(voters int, down ...string) (check func()) {
	before := make(map[string]int)
	for _, id := range w.Servers() {
		before[id] = len(membership.Changes(w.Log(id)))
	}
	margin := (voters-1)/2 - len(down)
	return func() {
		w.t.Helper()
		evaluated := 0
		for _, id := range w.Servers() {
			for _, change := range membership.Changes(w.Log(id))[before[id]:] {
				evaluated++
				if len(change.Voters) < voters || change.Margin(down...) < margin {
					w.t.Errorf("%s has made the step %s, which leaves the voters %v", id, change.Step, change.Voters)
				}
			}
		}
		if evaluated == 0 {
			w.t.Error("no log tells of a change of the Raft group")
		}
	}
}

func withVoters(flag, rack string) Server {
	return Server{Flags: []string{"--voters", flag}, Rack: rack}
}

func TestADeadVoterKeepsItsVoteUntilASpareHasTakenOne(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, withVoters("1", ""), withVoters("2", ""), Server{}, Server{}) // the flags of a cluster that grew under 0.8.0
		w.awaitVoters("s1", "s2", "s3")
		checkMargin := w.keepMargin(3, "s3")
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
			return slices.Equal(votersIn(s), []string{"s1", "s2", "s4"}) && !s.Has(health.SpareCannotJoin)
		})
		checkMargin()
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

// The next leader knows neither the plan nor, at first, the flags of the others, and its own asks for two voters.
func TestAVoteMovesSafelyAmongMixedFlagsWhenAllRestartHalfWay(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{Rack: "a"}, withVoters("2", "a"), Server{Rack: "a"}, withVoters("1", "b"))
		w.awaitVoters("s1", "s2", "s3")
		checkMargin := w.keepMargin(3)
		last := w.NewServer(Server{Rack: "c"})
		token := strings.TrimSpace(w.run("admin", "token", "-q"))
		host, port, _ := strings.Cut(w.Address(last, NameNodePort), ":")
		w.StartServer(last, "--join", token, "--quiet", "--id", last, "--advertise", host, "--port-base", port)
		virtual.Eventually(t, last+" is added", func() bool { return strings.Contains(w.Log("s1"), "command=AddVoter server-id="+last) })
		w.Kill()
		w.Start("s2", "s3", last)
		virtual.Eventually(t, "s2 leads", func() bool {
			_, err := w.Dfs("admin", "transfer", "s2")
			return err == nil
		})
		w.Start("s1", "s4")
		status := w.await("the move has ended", 2*time.Minute, func(s *health.Status) bool {
			return len(s.NameNodes) == 3 && s.State == health.Healthy
		})
		time.Sleep(10 * time.Second)
		checkMargin()
		if voters := votersIn(status); !slices.Contains(voters, last) || slices.Contains(voters, "s4") {
			t.Errorf("the voters are %v", voters)
		}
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
		virtual.Eventually(t, "s3 knows it", func() bool { return strings.Contains(w.Log("s3"), "this NameNode was removed") })
		time.Sleep(500 * time.Millisecond) // far less than the pause between two rounds
		if got := w.fetch(w.ca(), "s3", NameNodePort, "https://"+w.Address("s3", NameNodePort)+"/ready", ""); !strings.HasPrefix(got, "200") {
			t.Errorf("the relay has not taken over: %s", got)
		}
		virtual.Eventually(t, "s3 stays out", func() bool { return strings.Contains(w.Log("s3"), "continues without a NameNode") })
		w.Stop("s3")
		w.Start("s3")
		time.Sleep(20 * time.Second)
		w.awaitVoters("s1", "s2")
		w.must(os.RemoveAll(filepath.Join(w.Dir("s3"), "meta")))
		w.awaitVoters("s1", "s2", "s3")
	})
}

func TestARemovalByAnOperatorOutlastsARestart(t *testing.T) {
	for name, steps := range map[string]string{"at once": "remove stop start", "while stopped": "stop remove start", "after a crash": "kill remove start"} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				w := watchVotes(t, Server{}, Server{}, Server{})
				w.awaitVoters("s1", "s2", "s3")
				do := map[string]func(...string){
					"remove": func(ids ...string) { w.run("admin", "remove", ids[0]) }, "stop": w.Stop, "kill": w.Kill, "start": w.Start,
				}
				for step := range strings.FieldsSeq(steps) {
					do[step]("s3")
				}
				time.Sleep(time.Minute)
				w.awaitVoters("s1", "s2")
				if status := w.awaitFinding(health.ServerKeptOut, "s3 takes no vote"); status.Has(health.FewNameNodes) {
					t.Errorf("the status also asks for another machine: %v", status.Findings)
				}
				w.run("admin", "join", "s3")
				w.awaitVoters("s1", "s2", "s3")
			})
		})
	}
}

func TestRefusalsOfJoinAndRemoveNameTheirCause(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{}, withVoters("0", ""))
		w.awaitVoters("s1", "s2", "s3")
		if _, err := w.Dfs("admin", "join", "s4"); err == nil || !strings.Contains(err.Error(), "--voters 0; restart it") {
			t.Errorf("the join of a server that wants no vote: %v", err)
		}
		w.run("admin", "transfer", "s1")
		w.Kill("s3")
		for _, id := range []string{"s1", "s2"} {
			_, err := w.Dfs("admin", "remove", id)
			if err == nil || !strings.Contains(err.Error(), "first bring back s3") || strings.Contains(err.Error(), "no NameNode") {
				t.Errorf("the removal of %s: %v", id, err)
			}
		}
		if leader := w.run("admin", "leader"); !strings.HasPrefix(leader, "s1") {
			t.Errorf("after the refusals, the leader is %s", leader)
		}
	})
}

func TestOnlyUnplannedElectionsAreCounted(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		settled := func() *health.Status {
			time.Sleep(15 * time.Second)
			return w.await("all is well", time.Minute, func(s *health.Status) bool { return s.State == health.Healthy })
		}
		before := settled().Elections
		for _, step := range []struct {
			name    string
			depose  func(leader string)
			counted int
		}{
			{"a transfer", func(string) { w.run("admin", "transfer") }, 0},
			{"a restart", func(leader string) { w.Stop(leader); w.Start(leader) }, 0},
			{"a crash", func(leader string) { w.Kill(leader); w.Start(leader) }, 1},
		} {
			step.depose(settled().Leader)
			if got := settled().Elections - before; got != step.counted {
				t.Errorf("after %s, %d elections are counted", step.name, got)
			}
		}
	})
}

func TestAServerThatIsKeptOutIsNamedAndComesBackByOneCommand(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		w.run("touch", "/file")
		time.Sleep(5 * time.Second)
		w.run("admin", "remove", "s3")
		if status := w.awaitFinding(health.ServerKeptOut, "s3 takes no vote"); status.State != health.AtRisk {
			t.Errorf("with two voters on three servers, the cluster is %s", status.State)
		}
		w.run("admin", "join", "s3", w.Address("s3", RaftPort), "https://"+w.Address("s3", NameNodePort))
		w.awaitVoters("s1", "s2", "s3")

		w.Kill()
		w.run("namenode", "recover", "-dir", w.Dir("s1"))
		w.Start()
		for _, id := range []string{"s2", "s3"} {
			w.awaitFinding(health.ServerKeptOut, id+" takes no vote")
			if got := w.run("admin", "join", id); !strings.Contains(got, id+" is a voting member") {
				t.Errorf("dfs admin join says %q", got)
			}
		}
		w.awaitVoters("s1", "s2", "s3")
		w.run("stat", "/file")
		if old := w.glob("s2", "meta.old-*"); len(old) != 1 {
			t.Errorf("s2 has kept %v", old)
		}
		if _, err := w.Dfs("admin", "join", "s9"); err == nil || !strings.Contains(err.Error(), "there is no server s9") {
			t.Errorf("an unknown name: %v", err)
		}
	})
}

func TestTheAdviceForAServerWithVoters0GivesItAVote(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, withVoters("0", ""))
		w.awaitVoters("s1", "s2")
		_, rejection := w.Dfs("admin", "join", "s3")
		flag := regexp.MustCompile(`restart it with (--voters) (\d+)`).FindStringSubmatch(fmt.Sprint(rejection))
		if flag == nil {
			t.Fatalf("the advice is %v", rejection)
		}
		w.Stop("s3")
		w.StartServer("s3", flag[1:]...)
		w.awaitVoters("s1", "s2", "s3")
	})
}

func TestARemovalOfASpareSaysHowToKeepItFromVoting(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		w.AddServer(Server{})
		if said := w.run("admin", "remove", "s3"); !strings.Contains(said, "s3 is removed") {
			t.Errorf("the removal of a voter says %q", said)
		}
		w.awaitVoters("s1", "s2", "s4")
		w.run("admin", "join", "s3")
		said, advice, err := w.Command("", "admin", "remove", "s3")(t.Context(), "")
		if err != nil || !strings.Contains(said, "s3 has no vote") || !strings.Contains(advice, "restart it with --voters 0") {
			t.Fatalf("the removal of a spare says %q and %q: %v", said, advice, err)
		}
		w.Stop("s3")
		w.StartServer("s3", "--voters", "0")
		w.run("admin", "remove", "s4")
		time.Sleep(time.Minute)
		w.awaitVoters("s1", "s2")
	})
}

func TestAVoterWithVoters0GivesUpItsVoteToASpare(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, Server{}, Server{}, Server{})
		w.awaitVoters("s1", "s2", "s3")
		checkMargin := w.keepMargin(3)
		w.Stop("s2")
		w.StartServer("s2", "--voters", "0")
		w.awaitFinding(health.VoteUnwanted, "s2 has --voters 0")
		w.run("admin", "transfer", "s2")
		w.AddServer(Server{})
		w.awaitVoters("s1", "s3", "s4")
		checkMargin()
		time.Sleep(10 * time.Second)
		w.await("nothing is left to say", time.Minute, func(s *health.Status) bool { return !s.Has(health.VoteUnwanted) && !s.Has(health.ServerKeptOut) })
	})
}

func TestTheNumberOfVotersBelongsToTheCluster(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		all := []string{"s1", "s2", "s3", "s4", "s5"}
		w := watchVotes(t, Server{}, Server{}, Server{}, Server{}, Server{Flags: []string{"--voters", "5"}})
		w.awaitVoters(all...)

		// A server without the flag gets its vote back, and a leader that has never heard the flag wants five.
		w.Kill()
		w.must(os.RemoveAll(filepath.Join(w.Dir("s2"), "meta")))
		w.Start(all[:4]...)
		waits := func(s *health.Status) bool {
			return len(s.NameNodes) == 4 && s.Votes.Wanted == 5 && s.Votes.Invited == ""
		}
		w.await("s2 has left the group", time.Minute, waits)
		time.Sleep(10 * time.Second)
		w.await("s2 waits for s5, which would miss its joining", 0, waits)
		w.Start("s5")
		w.awaitVoters(all...)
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
		checkMargin := w.keepMargin(3)
		w.AddServer(Server{Rack: "b"})
		w.AddServer(Server{Rack: "c"})
		w.awaitVoters("s1", "s4", "s5")
		checkMargin()
		if events := w.run("admin", "events"); !strings.Contains(events, "because rack a had 3 of the 4 votes, and the cluster keeps 3.") {
			t.Errorf("the events do not say why a vote has moved:\n%s", events)
		}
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

// The advice points to the log, so that has the cause also in the first seconds of a server.
func TestASpareThatCannotJoinLogsWhyBeforeTheStatusSaysIt(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const cause = "cannot listen for other NameNodes"
		w := watchVotes(t, withVoters("1", ""), withVoters("1", ""))
		squatter, err := w.Net.Host("s2").Listen(t.Context(), w.Address("s2", RaftPort))
		w.must(err)
		w.run("admin", "config", "set", "voters", "2")
		w.await("the status has the cause", time.Minute, func(s *health.Status) bool {
			return slices.ContainsFunc(s.Findings, func(f health.Finding) bool { return strings.Contains(f.Reason, cause) })
		})
		if lines := strings.Count(w.Log("s2"), cause); lines != 1 {
			t.Errorf("the log of s2 has the cause %d times", lines)
		}
		w.must(squatter.Close())
	})
}

// Each start of the NameNode takes its port from the relay, and so ends the connections to that port.
func TestASpareThatCannotJoinPausesBetweenItsAttempts(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		w := watchVotes(t, withVoters("1", ""), withVoters("1", ""))
		squatter, err := w.Net.Host("s2").Listen(t.Context(), w.Address("s2", RaftPort))
		w.must(err)
		w.run("admin", "config", "set", "voters", "2")
		attempts := 0
		for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(time.Millisecond) {
			if attempts++; attempts > 30 {
				t.Fatal("the port of s2 was closed over 30 times in ten seconds")
			}
			conn, err := w.Dial(t.Context(), w.Address("s2", NameNodePort))
			if err != nil {
				continue // the attempt is under way
			}
			w.must(conn.SetReadDeadline(end))
			_, _ = conn.Read(make([]byte, 1)) // it returns when the connection ends
			w.must(conn.Close())
		}
		w.must(squatter.Close())
		w.awaitVoters("s1", "s2")
	})
}
