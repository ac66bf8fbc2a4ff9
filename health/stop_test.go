package health

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// asServers turns a cluster into one of servers, which have the names of the DataNodes.
func asServers(s *Status) {
	s.Servers = true
	for i := range s.DataNodes {
		n := &s.DataNodes[i]
		n.Chunks = 1
		if n.Server == nil {
			n.Server = &Server{Voters: 3}
		}
		n.Server.Dir, n.Server.NameNode = "/var/lib/dfs", fmt.Sprint("nn", i+1)
	}
}

func TestWhoMayStop(t *testing.T) {
	const two = "one server, but not dn1 and dn2: 1 of 2 voting NameNodes would remain, and a majority is 2"
	for name, c := range map[string]struct {
		change change
		want   string
	}{
		"three voters": {func(*Status) {}, "any one server"},
		"one server": {func(s *Status) { s.NameNodes, s.DataNodes = s.NameNodes[:1], s.DataNodes[:1] },
			"no server: 0 of 1 voting NameNodes would remain, and a majority is 1"},
		"two voters":            {func(s *Status) { s.NameNodes = s.NameNodes[:2] }, two},
		"the third has no vote": {func(s *Status) { s.NameNodes[2].Role = "nonvoter" }, two + "; no vote yet: nn3"},
		"a voter is down": {func(s *Status) { s.NameNodes[2].Reachable = false; down(s, 2) },
			"one server, but not dn1 and dn2: 1 of 3 voting NameNodes would remain, and a majority is 2; down or behind: nn3"},
		"a voter is full": {func(s *Status) { s.NameNodes[1].MetaFull = true },
			"one server, but not dn1 and dn3: 1 of 3 voting NameNodes would remain, and a majority is 2; down or behind: nn2"},
		"two take chunks": {func(s *Status) { s.DataNodes = s.DataNodes[:3]; s.DataNodes[1].Writable = false },
			"any one server, but writes need both dn1 and dn3"},
		"no leader":          {func(s *Status) { s.Leader = "" }, "no server: there is no leader"},
		"not counted":        {func(s *Status) { s.Chunks.Surveyed = false }, "no server: the replicas are not counted yet"},
		"two replicas":       {func(s *Status) { s.Margin = new(1) }, "any one server"},
		"unconfirmed":        {func(s *Status) { s.Margin, s.DataNodes[3].Unreported = new(1), true }, "one server, but not dn1, dn2 and dn3: some chunks might have no other replica; `dfs admin reboot-check NAME` finds out"},
		"one replica":        {func(s *Status) { s.Margin = new(0) }, "no server: some chunks might have no other replica; `dfs admin reboot-check NAME` finds out"},
		"it has just died":   {func(s *Status) { s.Margin, s.Chunks.NewlyDown, s.DataNodes[3].State = new(1), 1, "down" }, "no server: some chunks might have no other replica; `dfs admin reboot-check NAME` finds out"},
		"the other is quiet": {func(s *Status) { s.Margin, s.DataNodes[3].State = new(1), "suspect" }, "no server: some chunks might have no other replica; `dfs admin reboot-check NAME` finds out"},
	} {
		s := well()
		asServers(s)
		c.change(s)
		s.Judge()
		if got := s.MayStop(); got != c.want {
			t.Errorf("%s: %q\nwant %q", name, got, c.want)
		}
	}
}

func TestDaemonsOfOneHostStopTogether(t *testing.T) {
	s := well()
	s.NameNodes[1].URL = "https://host1:8001"
	s.Judge()
	if got := s.MayStop(); !strings.HasPrefix(got, "one machine, but not host1: 1 of 3") {
		t.Error(got)
	}
}

func TestDaemonsOnLoopbackGetAdviceWithoutSystemd(t *testing.T) {
	for _, host := range []string{"localhost", "127.0.0.1", "[::1]"} {
		for _, c := range []struct {
			change change
			says   string
		}{
			{func(s *Status) { s.NameNodes[2].Reachable = false }, "the log of nn3"},
			{func(s *Status) { down(s, 2) }, "the log of dn3"},
			{disk("broken"), "the command that restarts dn2"},
		} {
			s := well()
			for i := range s.NameNodes {
				s.NameNodes[i].URL = fmt.Sprintf("http://%s:%d", host, 8000+i)
			}
			for i := range s.DataNodes {
				s.DataNodes[i].URL = fmt.Sprintf("http://%s:%d", host, 9000+i)
			}
			c.change(s)
			s.Judge()
			advice := strings.Join(s.Advice, " ")
			if !strings.Contains(advice, c.says) || strings.Contains(advice, "ctl ") {
				t.Errorf("on %s the advice is: %s", host, advice)
			}
			if got := s.MayStop(); got != "no machine: all 3 NameNodes are on "+strings.Trim(host, "[]") {
				t.Errorf("may stop: %s", got)
			}
		}
	}
}

func TestOnlyTooFewMembersLast(t *testing.T) {
	for name, c := range map[string]struct {
		change  change
		lasting bool
	}{
		"one":                   {func(s *Status) { s.NameNodes = s.NameNodes[:1] }, true},
		"two":                   {func(s *Status) { s.NameNodes = s.NameNodes[:2] }, true},
		"the third has no vote": {func(s *Status) { s.NameNodes[2].Role = "nonvoter" }, false},
		"the third is down":     {func(s *Status) { s.NameNodes[2].Reachable = false }, false},
	} {
		s := well()
		c.change(s)
		if obstacle, lasting := s.QuorumWithout([]string{"nn1"}); obstacle == "" || lasting != c.lasting {
			t.Errorf("%s: %q, %v", name, obstacle, lasting)
		}
	}
}

func TestAdviceForServersIsNotForDaemons(t *testing.T) {
	ofDaemons := regexp.MustCompile(`dfs-(name|data)node|dfs admin (join|remove|forget)| -(self|join|peers|memory|backup-dir|scrub-\w+)\b`)
	for _, c := range cases {
		s := well()
		c.change(s)
		asServers(s)
		s.Judge()
		for _, advice := range s.Advice {
			if ofDaemons.MatchString(advice) && !strings.Contains(advice, "a separate NameNode") && c.cause != ServerKeptOut && c.cause != VoteUnwanted { // these two change the vote of a server
				t.Errorf("%s: %s", c.cause, advice)
			}
		}
	}
}

func TestADaemonAmongServersGetsItsOwnAdvice(t *testing.T) {
	s := well()
	asServers(s)
	s.DataNodes[3].Server = nil
	down(s, 2, 3)
	s.Judge()
	advice := strings.Join(s.Advice, "\n")
	if !strings.Contains(advice, "dfs admin server remove dn3") || !strings.Contains(advice, "On host4, find the cause with `journalctl -u dfs-datanode") {
		t.Error(advice)
	}
}

func TestARepairThatWaitsForADiskAsksForNoMachine(t *testing.T) {
	s := well()
	s.DataNodes[1].Reason, s.Chunks.UnderReplicated, s.Chunks.Stuck = "broken", 9, true
	s.Judge()
	for _, f := range s.Findings {
		if f.Cause == RepairStuck && strings.Contains(f.Advice[0], "failed disks of dn2") {
			return
		}
	}
	t.Errorf("%+v", s.Findings)
}
