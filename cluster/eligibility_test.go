package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// smallWhen gives a member too little memory for the state as long as small says so.
func smallWhen(small func(dfs.NodeID) bool) func(*Config) {
	return func(cfg *Config) {
		id := cfg.ID
		cfg.Memory = func() (used, limit int64) {
			if small(id) {
				return 100 << 20, 64 << 20
			}
			return 100 << 20, 1 << 30
		}
	}
}

// replaySlowly restarts a member, which then takes a second for each entry.
func (n *node) replaySlowly() {
	n.stop()
	n.applyTime.Store(int64(time.Second))
	n.t.Cleanup(func() { n.applyTime.Store(0) })
	n.start()
}

func wantRejection(t *testing.T, err error, words string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), words) {
		t.Errorf("the error is %v, want one with %q", err, words)
	}
}

func TestAMemberThatReplaysItsLogDoesNotGetTheLeadership(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		makeLeader(t, nodes, nodes[0])
		applyMany(t, nodes[0], "a", 40)
		time.Sleep(5 * time.Second)
		nodes[1].replaySlowly()
		time.Sleep(2 * time.Second)
		wantRejection(t, nodes[0].Transfer(testContext(t), "nn2"), "it has applied the log up to")
		nodes[0].stop()
		time.Sleep(time.Second)
		if !nodes[2].IsLeader() {
			t.Error("the member that is up to date does not lead")
		}
	})
}

func TestAMemberThatIsElectedWhileItReplaysHandsOver(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		makeLeader(t, nodes, nodes[0])
		applyMany(t, nodes[0], "a", 40)
		time.Sleep(5 * time.Second)
		nodes[1].replaySlowly()
		time.Sleep(2 * time.Second)
		if err := nodes[0].transferTo(testContext(t), nodes[0].Term(), nodes[0].servers()[1]); err != nil { // as an election may end
			t.Fatal(err)
		}
		began := time.Now()
		if leader := leaderOf(t, nodes...); leader == nodes[1] || time.Since(began) > 3*time.Second {
			t.Errorf("%s leads after %s", leader.host, time.Since(began))
		}
	})
}

func TestALeaderWithTooLittleMemoryHandsOver(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var shrunk atomic.Bool
		nodes := newGroup(t, 3, smallWhen(func(id dfs.NodeID) bool { return shrunk.Load() && id == "nn1" }))
		makeLeader(t, nodes, nodes[0])
		time.Sleep(2 * reprobeAfter)
		shrunk.Store(true)
		if !nodes[0].HandsOver() {
			t.Error("the leader does not know at once that it will hand over")
		}
		virtual.Eventually(t, "a large member leads", func() bool { return nodes[1].IsLeader() || nodes[2].IsLeader() })
		wantRejection(t, leaderOf(t, nodes...).Transfer(testContext(t), "nn1"), "nn1 cannot become the leader: it has 64.0 MiB of memory")
	})
}

func TestTheLimitOfTheStateFollowsTheMajority(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var shrunk atomic.Bool
		nodes := newGroup(t, 3, smallWhen(func(id dfs.NodeID) bool { return id == "nn2" || id == "nn3" && shrunk.Load() }))
		makeLeader(t, nodes, nodes[0])
		want := func(when string, limit int64, setBy string) {
			t.Helper()
			if got, voters := nodes[0].StateLimit(); got != limit || strings.Join(voters, " ") != setBy {
				t.Errorf("%s: the limit is %d, set by %v", when, got, voters)
			}
		}
		time.Sleep(2 * reprobeAfter)
		want("two are large", 1<<30, "nn1 nn3")
		nodes[2].stop()
		time.Sleep(2 * reprobeAfter)
		want("a large one is down", 1<<30, "nn1 nn3")
		nodes[0].crash()
		nodes[0].start()
		virtual.Eventually(t, "the large one leads again", nodes[0].IsLeader)
		want("the other large one has restarted", 1<<30, "nn1 nn3")

		shrunk.Store(true)
		nodes[2].start()
		apply(t, nodes, "a")
		awaitEntry(t, nodes[2], "a")
		want("it has returned with less", 64<<20, "nn2 nn3")
		makeLeader(t, nodes, nodes[1])
		if time.Sleep(time.Minute); !nodes[1].IsLeader() {
			t.Error("a member with the memory of the majority has handed over")
		}
	})
}

func TestCutLinksOrderTheSuccessorsAndBarNone(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 5)
		makeLeader(t, nodes, nodes[0])
		memnet.For(t).Cut("nn2", "nn3")
		time.Sleep(3 * reprobeAfter)
		if err := nodes[0].Transfer(testContext(t), ""); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "the first member with all links leads", nodes[3].IsLeader)
		if err := nodes[3].Transfer(testContext(t), "nn2"); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "nn2 leads", nodes[1].IsLeader)
	})
}

// withoutSpaceForSnapshots returns a group in which only nn1, the leader, has space for a snapshot,
// until its disk is full.
func withoutSpaceForSnapshots(t *testing.T) (nodes []*node, full *atomic.Bool) {
	full = new(atomic.Bool)
	nodes = newGroup(t, 3, func(cfg *Config) {
		isFirst := cfg.ID == "nn1"
		cfg.freeBytes = func(string) (int64, error) {
			switch {
			case !isFirst:
				return 100 << 20, nil
			case full.Load():
				return 0, nil
			}
			return 1 << 40, nil
		}
	})
	makeLeader(t, nodes, nodes[0])
	for _, n := range nodes {
		n.Group.machine.growth.loaded(1<<30, time.Second)
	}
	time.Sleep(2 * reprobeAfter)
	wantRejection(t, nodes[0].Transfer(testContext(t), ""), "for two snapshots")
	return nodes, full
}

func TestAFullLeaderHandsOverToAMemberThatIsUnfitAndServes(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, full := withoutSpaceForSnapshots(t)
		full.Store(true)
		virtual.Eventually(t, "another member leads", func() bool { return nodes[1].IsLeader() || nodes[2].IsLeader() })
		term := leaderOf(t, nodes...).Term()
		time.Sleep(3 * handoverPeriod)
		if leader := leaderOf(t, nodes...); leader.Term() != term || leader.CheckSpace() != nil {
			t.Errorf("the term has gone from %d to %d, and the leader says: %v", term, leader.Term(), leader.CheckSpace())
		}
	})
}

func TestALeaderThatCannotServeYieldsToAnUnfitMember(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, _ := withoutSpaceForSnapshots(t)
		term := nodes[0].Term()
		if err := nodes[0].Yield(testContext(t)); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "nn2 has got the leadership", func() bool { return nodes[1].WasHandedOver(term + 1) })
	})
}

func TestOnlyAFitMemberGetsAVote(t *testing.T) {
	for name, harm := range map[string]func(*testing.T, *node, *atomic.Bool){
		"memory": func(_ *testing.T, joiner *node, harmed *atomic.Bool) {
			smallWhen(func(dfs.NodeID) bool { return harmed.Load() })(&joiner.cfg)
		},
		"space": func(_ *testing.T, joiner *node, harmed *atomic.Bool) {
			fullWhen(func(dfs.NodeID) bool { return harmed.Load() })(&joiner.cfg)
		},
		"link": func(t *testing.T, joiner *node, _ *atomic.Bool) { memnet.For(t).Cut(joiner.host, "nn2") },
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				nodes := newGroup(t, 3, smallWhen(func(dfs.NodeID) bool { return false }))
				makeLeader(t, nodes, nodes[0])
				var harmed atomic.Bool
				harmed.Store(true)
				joiner := newNode(t, "nn4")
				joiner.cfg.Join = true
				harm(t, joiner, &harmed)
				joiner.start()
				time.Sleep(2 * spaceInterval)
				if err := nodes[0].Join(testContext(t), "nn4", joiner.RaftAddr()); err != nil {
					t.Fatal(err)
				}
				time.Sleep(10 * time.Second)
				if m, _ := memberOf(t, nodes[0], "nn4"); m.Voter {
					t.Error("it has got a vote")
				}
				harmed.Store(false)
				memnet.For(t).Heal()
				awaitVoter(t, nodes[0], "nn4")
			})
		})
	}
}

func TestATransferTriesTheNextMember(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		makeLeader(t, nodes, nodes[0])
		time.Sleep(5 * time.Second)
		nodes[1].onSync(func(func() bool) { time.Sleep(9 * time.Second) })
		if err := nodes[0].Barrier(testContext(t)); err != nil { // nn2 does not store it, and has applied as much as nn3
			t.Fatal(err)
		}
		if err := nodes[0].Transfer(testContext(t), ""); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "nn3 leads", nodes[2].IsLeader)
	})
}

func TestFollowersReplaceALeaderThatIsCutOff(t *testing.T) {
	for name, c := range map[string]struct {
		incoming, outgoing string // the members whose firewalls drop new connections; nn1 leads
		replaced           bool
	}{
		"in both directions":      {"nn1", "nn1", true},
		"outgoing":                {"", "nn1", true},
		"a follower":              {"nn2", "nn2", false},
		"both followers":          {"nn2 nn3", "", false},
		"outgoing on both":        {"", "nn2 nn3", false},
		"the leader and one more": {"nn1 nn2", "nn1", false},
		"everybody":               {"nn1 nn2 nn3", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Parallel(t, func(t *testing.T) {
				nodes := newGroup(t, 3)
				makeLeader(t, nodes, nodes[0])
				time.Sleep(5 * time.Second)
				term := nodes[0].Term()
				for host := range strings.FieldsSeq(c.incoming) {
					defer memnet.For(t).Firewall(host)()
				}
				for host := range strings.FieldsSeq(c.outgoing) {
					defer memnet.For(t).FirewallOutgoing(host)()
				}
				time.Sleep(15 * time.Second)
				if replaced := nodes[1].IsLeader() || nodes[2].IsLeader(); replaced != c.replaced || nodes[0].IsLeader() == c.replaced {
					t.Fatalf("another leads: %t; nn1 leads: %t", replaced, nodes[0].IsLeader())
				}
				if c.replaced {
					term = nodes[1].Term()
				}
				time.Sleep(time.Minute)
				if now := nodes[1].Term(); now != term {
					t.Errorf("the term has gone from %d to %d", term, now)
				}
			})
		})
	}
}
