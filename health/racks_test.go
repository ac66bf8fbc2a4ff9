package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// inRacks is a cluster of four servers that is well. The first three vote.
func inRacks(racks ...string) *Status {
	s := well()
	s.Servers, s.Margin = true, new(2)
	for i := range s.DataNodes {
		n := &s.DataNodes[i]
		n.Rack, n.Chunks, n.Server = racks[i], 10, &Server{NameNode: fmt.Sprint("nn", i+1)}
	}
	return s
}

func TestTheLossOfEachRack(t *testing.T) {
	for name, test := range map[string]struct {
		racks  string
		change change
		want   string // for each rack: its votes, and whether the quorum and the files survive
	}{
		"one rack":          {"a a a a", func(*Status) {}, ""},
		"all votes in one":  {"a a a b", func(*Status) {}, "a 3 false true, b 0 true true"},
		"spread":            {"a b c a", func(*Status) {}, "a 1 true true, b 1 true true, c 1 true true"},
		"a voter is down":   {"a b c a", func(s *Status) { s.NameNodes[1].Reachable = false }, "a 1 false true, b 1 true true, c 1 false true"},
		"a single replica":  {"a b c a", func(s *Status) { s.Margin = new(0) }, "a 1 true false, b 1 true false, c 1 true false"},
		"misplaced chunks":  {"a a a b", func(s *Status) { s.Chunks.Misplaced = 1 }, "a 3 false false, b 0 true true"},
		"stripes, parity 1": {"a b c a", func(s *Status) { s.Totals.Coded, s.Margin = 1, new(1) }, "a 1 true false, b 1 true true, c 1 true true"},
	} {
		s := inRacks(strings.Fields(test.racks)...)
		test.change(s)
		s.Judge()
		var got []string
		for _, r := range s.Racks {
			got = append(got, fmt.Sprint(r.Name, " ", r.Votes, r.KeepsQuorum, r.KeepsFiles))
		}
		if strings.Join(got, ", ") != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func TestARackThatIsDownIsNotCalledFull(t *testing.T) {
	s := inRacks("a", "a", "a", "b")
	down(s, 3)
	s.DataNodes[3].Healed, s.Chunks.Misplaced, s.Chunks.Stuck = true, 7, true
	s.Judge()
	if advice := strings.Join(s.Advice, " "); !strings.Contains(advice, "Bring back rack b") || strings.Contains(advice, "Free space") {
		t.Errorf("the advice is %q", advice)
	}
}

func TestADeadServerIsOneFinding(t *testing.T) {
	s := inRacks("", "", "", "")
	down(s, 1)
	s.NameNodes[1].Reachable, s.Chunks.UnderReplicated, s.Chunks.Stuck = false, 5, true
	s.Judge()
	main := s.MainFindings()
	if len(main) != 1 || !strings.HasPrefix(s.Reason, "Server dn2 is down. It is a voter. No more may fail.") || !strings.Contains(s.Reason, "5 chunks lack a replica") {
		t.Fatalf("people are shown %+v", main)
	}
	if !slices.Equal(main[0].Advice, s.Advice) || !s.Has(NameNodeDown) || !s.Has(DataNodeDown) || !s.Has(RepairStuck) {
		t.Errorf("advice or causes are lost: %+v", s.Findings)
	}

	// What is worse than the death itself stays a finding of its own.
	s = inRacks("", "", "", "")
	down(s, 3)
	s.Chunks.UnderReplicated, s.Chunks.Stuck = 5, true
	s.Judge()
	if main := s.MainFindings(); len(main) != 2 || main[0].Cause != RepairStuck || s.State != AtRisk {
		t.Errorf("people are shown %+v", main)
	}
}

func TestAServerWithoutItsNameNodeIsNotToldToStart(t *testing.T) {
	s := inRacks("", "", "", "")
	s.NameNodes[1].Reachable, s.DataNodes[1].Server.NameNodeProblem = false, "its disk failed"
	s.Judge()
	if len(s.Findings) != 1 || s.Reason != "Server dn2 runs without its NameNode: its disk failed." || strings.Contains(s.Advice[0], "systemctl start") {
		t.Errorf("the findings are %+v", s.Findings)
	}
}

func TestTheStatusAnnouncesASpare(t *testing.T) {
	for _, replaceable := range []bool{false, true} {
		s := inRacks("", "", "", "")
		down(s, 1)
		s.NameNodes[1].Reachable = false
		s.Votes = &Votes{Wanted: 3, Replaceable: replaceable}
		s.Judge()
		if strings.Contains(s.Reason, "takes its vote") != replaceable {
			t.Errorf("replaceable is %t: %s", replaceable, s.Reason)
		}
	}
}

func TestMissingVotersAndFailedSpares(t *testing.T) {
	for wanted, state := range map[int]State{3: Healthy, 5: AtRisk} {
		s := inRacks("", "", "", "")
		s.Votes = &Votes{Wanted: wanted, Failures: []JoinFailure{{Server: "dn4", Problem: "its port is in use"}}}
		s.Judge()
		if s.State != state || s.Findings[0].Reason != "Server dn4 could not take a vote: its port is in use." || s.Has(FewNameNodes) != (wanted == 5) {
			t.Errorf("with %d wanted: %+v", wanted, s.Findings)
		}
	}
}

func TestADeadRackIsOneFinding(t *testing.T) {
	dead := func(racks string, healed bool, nodes ...int) *Status {
		s := inRacks(strings.Fields(racks)...)
		for _, i := range nodes {
			down(s, i)
			s.DataNodes[i].Healed = healed
			if i < len(s.NameNodes) {
				s.NameNodes[i].Reachable = false
			}
		}
		return s
	}
	repairing := dead("a b c c", false, 2, 3)
	repairing.Chunks.UnderReplicated = 5
	planned := dead("a b c c", false, 2, 3)
	planned.DataNodes[2].MaintenanceUntil = planned.Time.Add(time.Hour)
	planned.DataNodes[3].MaintenanceUntil = planned.Time.Add(time.Hour)
	for name, test := range map[string]struct {
		status *Status
		want   string // the reason of the only main finding; "" if the rack has none
	}{
		"under repair":       {repairing, "Rack c is down, with dn3 and dn4. It has 1 voter. No more may fail. With dn3 and dn4 down, 5 chunks lack a replica; the cluster is re-replicating."},
		"one server, healed": {dead("a b c d", true, 3), "Rack d is down, with dn4. Its chunks are fully re-replicated."},
		"one server":         {dead("a b c d", false, 3), ""},
		"half of a rack":     {dead("a b c c", true, 3), ""},
		"in maintenance":     {planned, ""},
		"servers of no rack": {dead("a a a a", true, 3), ""},
	} {
		s := test.status
		s.Judge()
		if test.want == "" {
			if s.Has(RackDown) {
				t.Errorf("%s: %+v", name, s.Findings)
			}
			continue
		}
		main := slices.DeleteFunc(s.MainFindings(), func(f Finding) bool { return f.Cause == FewDataNodes })
		if len(main) != 1 || s.State != AtRisk || s.Reason != test.want || !s.Racks[len(s.Racks)-1].Down || s.Racks[0].Down {
			t.Errorf("%s: people are shown %+v, and the racks are %+v", name, main, s.Racks)
		}
	}
}

func TestNamesAreInNaturalOrder(t *testing.T) {
	want := []string{"", "10.0.0.9", "10.0.0.10", "a", "host", "host01", "host1", "host2", "host2b", "host10", "hostb", "r99999999999999999999998", "r99999999999999999999999"}
	for i, a := range want {
		for k, b := range want {
			if got := compareNames(a, b); got != cmp.Compare(i, k) {
				t.Errorf("%q against %q is %d", a, b, got)
			}
		}
	}
}
