package display

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/health"
)

func TestNobodyPlaysWithTheTerminal(t *testing.T) {
	const evil = "\x1b[2J\r\t\n\u202e"
	status := &health.Status{
		State: evil, Reason: evil, AnsweredBy: evil, Findings: []health.Finding{{Reason: evil}, {State: health.Healthy, Reason: evil, Advice: []string{evil}}},
		Capacity: health.Capacity{Fullness: evil}, Queues: []health.Queue{{Name: evil, Chunks: 1}},
		NameNodes: []health.NameNode{{ID: evil, Version: evil, Reachable: true}},
		DataNodes: []health.DataNode{{ID: evil, Rack: evil, Used: 1, Free: -5}, {Used: 1 << 62, Free: 1 << 62}},
	}
	var s Screen
	s.Status(status)
	s.Top(status, &health.History{Events: []health.Event{{Message: evil}}, Traffic: []health.Traffic{{ReadBytes: -1}, {ReadBytes: 1e300}}})
	if text := s.String(); strings.ContainsAny(text, "\x1b\r\t\u202e") {
		t.Errorf("%q", text)
	}
}

func TestOnlyALeaderCallsADataNodeUp(t *testing.T) {
	for leader, want := range map[string]int{"": 0, "nn1": 3} {
		status := &health.Status{Leader: leader, DataNodes: []health.DataNode{{ID: "dn1", State: "up"}}}
		var s Screen
		s.Status(status)
		s.Top(status, &health.History{})
		if calls := regexp.MustCompile(`(?m)^(DataNodes|dn1) .*\bup\b`).FindAllString(s.String(), -1); len(calls) != want {
			t.Errorf("with the leader %q:\n%s", leader, &s)
		}
	}
}

func TestCapacitySaysThePace(t *testing.T) {
	now := time.Now()
	c := &health.Capacity{Raw: 4 << 40, RawUsed: 3 << 40, UsableFree: 100 << 30, Replication: 3, Fullness: health.NearFull, RawPerDay: 30 << 30, FullAt: now.Add(240 * time.Hour)}
	const want = "NEAR FULL: 100.0 GiB free at 3 replicas; 3.0 TiB of 4.0 TiB raw are used; at 30.0 GiB a day it is full in 10 days"
	if got := Capacity(c, now); got != want {
		t.Error(got)
	}
}

func TestFrameFitsTheTerminal(t *testing.T) {
	if got := Frame("1\n2\n3\n4\n5\n", 3); got != "\x1b[H1\x1b[K\n2\x1b[K\n... and 3 more lines\x1b[K\x1b[J" {
		t.Errorf("%q", got)
	}
}
