package leader

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const votesTick = 2 * time.Second

type votesMachine struct {
	name, rack            string
	up, raftMember, votes bool
	cannotJoin            bool
	staysBehind           bool
}

// votesWorld is a model of servers and of Raft, with the real Votes as its leader. It leaves out
// Raft's own check of the quorum, to show that no step needs it.
type votesWorld struct {
	t        *testing.T
	rng      *rand.Rand
	setting  health.Setting
	machines []*votesMachine
	leader   *votesMachine
	keeper   *Votes
	change   func(*health.Status) // is made to every status; may be nil
	last     *health.Status
	changes  int

	rolledBack bool
}

func newVotesWorld(t *testing.T, seed uint64, voters int) *votesWorld {
	return &votesWorld{t: t, rng: rand.New(rand.NewPCG(seed, 1)), setting: health.Setting{Value: strconv.Itoa(voters)}}
}

// with adds a machine for each rack. The first voters of them vote.
func (w *votesWorld) with(racks string, voters int) *votesWorld {
	for i, rack := range racks {
		w.machines = append(w.machines, &votesMachine{name: fmt.Sprintf("s%02d", len(w.machines)), rack: string(rack), up: true, raftMember: i < voters, votes: i < voters})
	}
	return w
}

func (w *votesWorld) count(matches func(*votesMachine) bool) (n int) {
	for _, m := range w.machines {
		if matches(m) {
			n++
		}
	}
	return n
}

func (w *votesWorld) voters() int { return w.count(func(m *votesMachine) bool { return m.votes }) }

// margin is how many more voters may fail; below 0 there is no quorum.
func (w *votesWorld) margin() int {
	return w.count(func(m *votesMachine) bool { return m.votes && m.up }) - w.voters()/2 - 1
}

func (w *votesWorld) any() *votesMachine { return w.machines[w.rng.IntN(len(w.machines))] }

func (w *votesWorld) elect() {
	if w.margin() < 0 {
		w.leader = nil
		return
	}
	for w.leader == nil || !w.leader.up || !w.leader.votes {
		w.leader = w.any()
		w.keeper = newVotes(w, hclog.NewNullLogger())
	}
}

func (w *votesWorld) RolledBack() bool                               { return w.rolledBack }
func (w *votesWorld) WasRemoved(string) bool                         { return false }
func (w *votesWorld) FinishRemovals(context.Context, []string) error { return nil }

func (w *votesWorld) Replace(_ context.Context, id string, _ []health.NameNode) error {
	for _, m := range w.machines {
		if m.name == id {
			m.raftMember, m.votes = false, false
			w.changes++
		}
	}
	return nil
}

func (w *votesWorld) status() *health.Status {
	s := &health.Status{Level: dfs.FloorLevel, Servers: true, Leader: w.leader.name}
	for _, m := range w.machines {
		node := health.DataNode{ID: m.name, Rack: m.rack, State: "down"}
		if m.up {
			node.State, node.Server = "up", &health.Server{Voters: 3, Level: dfs.FloorLevel}
		}
		s.DataNodes = append(s.DataNodes, node)
		if m.raftMember {
			role := map[bool]string{true: "voter", false: "nonvoter"}[m.votes]
			s.NameNodes = append(s.NameNodes, health.NameNode{ID: m.name, Role: role, Reachable: m.up, Follows: s.Leader})
		}
	}
	if w.change != nil {
		w.change(s)
	}
	return s
}

func (w *votesWorld) step() {
	time.Sleep(votesTick)
	if w.elect(); w.leader == nil {
		return
	}
	margin, voters := w.margin(), w.voters()
	w.last = w.status()
	w.keeper.Observe(w.last, &w.setting)
	select {
	case r := <-w.keeper.removals:
		w.keeper.remove(w.t.Context(), r, func(_, _ string) {})
	default:
	}
	for _, m := range w.machines {
		size := w.count(func(m *votesMachine) bool { return m.raftMember })
		switch {
		case !m.up || w.rng.IntN(3) == 0:
		case m.raftMember:
			m.votes = m.votes || !m.staysBehind
		case !w.keeper.Invites(m.name, size):
		case m.cannotJoin:
			w.keeper.Refused(m.name, dfs.Errorf(dfs.Unavailable, "its port is closed"))
		default:
			m.raftMember = true
			w.changes++
		}
	}
	wanted := w.last.Votes.Wanted
	ordered := w.setting.Cluster != "" && voters > wanted
	if w.margin() < margin && !ordered || w.voters() < min(voters, wanted) || w.voters() > max(voters, wanted+1) {
		w.t.Fatalf("a step has turned %d voters with the margin %d into %d with %d", voters, margin, w.voters(), w.margin())
	}
}

func (w *votesWorld) run(d time.Duration) {
	for range d / votesTick {
		w.step()
	}
}

// group returns the racks of the voters, in capitals for those that are down.
func (w *votesWorld) group() (racks string) {
	for _, m := range w.machines {
		switch {
		case m.votes && m.up:
			racks += m.rack
		case m.votes:
			racks += strings.ToUpper(m.rack)
		}
	}
	return racks
}

// spread returns how many of some machines each rack has, the fullest first.
func spread(machines []*votesMachine) (counts []int) {
	byRack := make(map[string]int)
	for _, m := range machines {
		byRack[m.rack]++
	}
	for _, n := range byRack {
		counts = append(counts, n)
	}
	slices.Sort(counts)
	slices.Reverse(counts)
	return counts
}

// bestSpread tries every choice of so many more machines.
func bestSpread(chosen, from []*votesMachine, more int) (best []int) {
	if more == 0 {
		return spread(chosen)
	}
	for i := 0; i+more <= len(from); i++ {
		if found := bestSpread(append(slices.Clip(chosen), from[i]), from[i+1:], more-1); best == nil || slices.Compare(found, best) < 0 {
			best = found
		}
	}
	return best
}

func (w *votesWorld) expectBestPlacement(wanted int) {
	for w.margin() < 0 { // the faults took the quorum, and an operator brings machines back
		w.any().up = true
	}
	w.run(3 * goneAfter)
	changes := w.changes
	w.run(time.Minute)
	able := slices.DeleteFunc(slices.Clone(w.machines), func(m *votesMachine) bool { return !m.up || m.cannotJoin })
	voting := slices.DeleteFunc(slices.Clone(able), func(m *votesMachine) bool { return !m.votes })
	got, want := spread(voting), bestSpread(nil, able, min(wanted, len(able)))
	if !slices.Equal(got, want) || w.voters() > wanted || w.changes != changes {
		w.t.Fatalf("the live votes are spread %v, want %v; the group is %s, after %d late changes", got, want, w.group(), w.changes-changes)
	}
}

func TestVotesConvergeAndNeverLoseMargin(t *testing.T) {
	for seed := range uint64(12) {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				wanted := 3 + 2*int(seed%2)
				w := newVotesWorld(t, seed, wanted).with("a", 1)
				for range 3 {
					for range 12 {
						switch event := w.rng.IntN(7); {
						case event < 2 && len(w.machines) < 9:
							w.with(string("aaaabbcd"[w.rng.IntN(8)]), 0)
							w.machines[len(w.machines)-1].cannotJoin = w.rng.IntN(5) == 0
						case event < 4:
							w.any().up = false
						case event < 6:
							w.any().up = true
						default:
							w.leader = nil
						}
						w.run([]time.Duration{0, votesTick, votesTick, 3 * votesTick, time.Minute, goneAfter + votesTick}[w.rng.IntN(6)])
					}
					w.expectBestPlacement(wanted)
				}
			})
		})
	}
}

func TestWhenASilentVoterKeepsItsVote(t *testing.T) {
	status := func(change func(*health.Status)) func(*votesWorld) { return func(w *votesWorld) { w.change = change } }
	for name, test := range map[string]struct {
		prepare func(*votesWorld)
		want    string
	}{
		"it is gone":               {func(*votesWorld) {}, "acd"},
		"it is in maintenance":     {status(func(s *health.Status) { s.DataNodes[1].MaintenanceUntil = time.Unix(1, 0) }), "aBc"},
		"the spare never votes":    {status(func(s *health.Status) { s.DataNodes[3].Server.Voters = 0 }), "aBc"},
		"the spare is small":       {status(func(s *health.Status) { s.DataNodes[3].Server.Voters = 2 }), "aBc"},
		"the spare is draining":    {status(func(s *health.Status) { s.DataNodes[3].State = "draining" }), "aBc"},
		"the spare cannot join":    {func(w *votesWorld) { w.machines[3].cannotJoin = true }, "aBc"},
		"it is unheard":            {status(func(s *health.Status) { s.Unheard = []string{"s01"} }), "aBc"},
		"after a rollback":         {func(w *votesWorld) { w.rolledBack = true }, "aBc"},
		"beside a separate daemon": {status(func(s *health.Status) { s.DataNodes[2].Server = nil }), "aBc"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newVotesWorld(t, 1, 3).with("abcd", 3)
			w.machines[1].up = false
			test.prepare(w)
			if w.run(goneAfter); w.changes > 0 {
				t.Errorf("%s: the group is %s already", name, w.group())
			}
			if w.run(time.Minute); w.group() != test.want {
				t.Errorf("%s: the group is %s", name, w.group())
			}
			var want []health.JoinFailure
			if w.machines[3].cannotJoin {
				want = append(want, health.JoinFailure{Server: "s03", Problem: "its port is closed"})
			}
			if !slices.Equal(w.last.Votes.Failures, want) {
				t.Errorf("%s: the failures are %v", name, w.last.Votes.Failures)
			}
		})
	}
}

func TestOnlyTheSettingOfTheClusterShrinksAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newVotesWorld(t, 1, 3).with("abcdef", 5) // the servers that had --voters 5 are gone
		w.machines[1].up = false
		if w.run(goneAfter + time.Minute); w.group() != "acdef" {
			t.Errorf("by the flags, the group is %s", w.group())
		}
		w.setting.Cluster = "3"
		if w.run(time.Minute); len(w.group()) != 3 {
			t.Errorf("by the setting, the group is %s", w.group())
		}
	})
}

func TestADeadVoterLeavesBeforeOneThatStillResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newVotesWorld(t, 1, 3).with("abcd", 3)
		w.elect()
		others := slices.DeleteFunc(slices.Clone(w.machines[:3]), func(m *votesMachine) bool { return m == w.leader })
		full, dead := others[0], others[1]
		w.change = func(s *health.Status) {
			for i := range s.NameNodes {
				s.NameNodes[i].MetaFull = s.NameNodes[i].ID == full.name
			}
		}
		w.run(time.Minute)
		dead.up = false
		if w.run(goneAfter + time.Minute); dead.raftMember || !full.raftMember || w.changes != 2 {
			t.Errorf("the group is %s, after %d changes", w.group(), w.changes)
		}
	})
}

// report gives every member the facts of a fit one, and then lets change have the status.
func (w *votesWorld) report(change func(*health.Status)) {
	w.change = func(s *health.Status) {
		var all []string
		for _, n := range s.NameNodes {
			all = append(all, n.ID)
		}
		for i := range s.NameNodes {
			s.NameNodes[i].Fitness = &health.Fitness{Applied: 9, Settled: 9, StateBytes: 100 << 20, StateLimit: 1 << 30, SnapshotBytes: 50 << 20, Reaches: all}
		}
		s.Limits = []health.Limit{{Name: health.NamespaceMemory, Used: 100 << 20, Max: 1 << 30}}
		change(s)
	}
}

func TestOnlyAFitSpareIsInvited(t *testing.T) {
	for want, report := range map[string]health.Server{"of memory": {StateLimit: 64 << 20}, "two snapshots": {Free: 100 << 20}} {
		synctest.Test(t, func(t *testing.T) {
			w := newVotesWorld(t, 1, 3).with("abc", 2)
			w.report(func(s *health.Status) {
				s.DataNodes[2].Server.StateLimit = report.StateLimit
				s.DataNodes[2].Server.Free = report.Free
			})
			w.run(time.Minute)
			if failures := w.last.Votes.Failures; w.changes > 0 || len(failures) != 1 || !strings.Contains(failures[0].Problem, want) {
				t.Errorf("the group is %s, and the failures are %v", w.group(), failures)
			}
			if w.with("d", 0).run(time.Minute); w.group() != "abd" {
				t.Errorf("with another spare, the group is %s", w.group())
			}
		})
	}
}

func TestAJoinerKeepsItsPlaceWhileItMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newVotesWorld(t, 1, 3).with("abcd", 2)
		w.machines[2].staysBehind = true
		steps, moves := uint64(0), true
		w.report(func(s *health.Status) {
			if moves {
				steps++
			}
			for i := range s.NameNodes {
				if n := &s.NameNodes[i]; n.ID == "s02" {
					n.Fitness.Applied = 0
					n.Steps = steps
				}
			}
		})
		if w.run(10 * time.Minute); !w.machines[2].raftMember || w.changes != 1 {
			t.Fatalf("the group is %s, after %d changes", w.group(), w.changes)
		}
		moves = false
		if w.run(time.Minute); w.group() != "abd" {
			t.Errorf("after it has come to a halt, the group is %s", w.group())
		}
	})
}

func TestNoVoterIsAddedWhileOneThatStaysIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newVotesWorld(t, 1, 5).with("abcde", 3)
		w.machines[1].up = false
		if w.run(goneAfter - time.Minute); w.changes > 0 || !w.keeper.HoldsBack("s03") || w.keeper.HoldsBack("a daemon") {
			t.Errorf("the group is %s, after %d changes", w.group(), w.changes)
		}
		w.machines[1].up = true
		if w.run(time.Minute); w.group() != "abcde" || w.keeper.HoldsBack("s03") {
			t.Errorf("with all voters back, the group is %s", w.group())
		}
	})
}
