package duties

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/internal/repair"
)

// TestMayForget: who is forgotten without anybody asking for it.
func TestMayForget(t *testing.T) {
	const week = 7 * 24 * time.Hour
	needed := &repair.Report{Needed: map[fsm.NodeNum]bool{1: true}}
	healed := fsm.Node{Num: 1, Liveness: fsm.Down, Healed: true}
	for _, test := range []struct {
		name         string
		level        uint64
		after        time.Duration
		node         fsm.Node
		report       *repair.Report
		seen, silent time.Duration
		want         bool
	}{
		{"healed and silent for long", 2, week, healed, new(repair.Report), time.Hour, week + 1, true},
		{"not for long enough", 2, week, healed, new(repair.Report), week, week, false},
		{"a leader that has only just come", 2, week, healed, new(repair.Report), time.Hour - 1, week + 1, false},
		{"a short time, which the leader has seen itself", 2, time.Minute, healed, new(repair.Report), time.Minute, time.Minute + 1, true},
		{"a short time, not seen", 2, time.Minute, healed, new(repair.Report), time.Minute - 1, time.Minute + 1, false},
		{"not healed", 2, week, fsm.Node{Num: 1, Liveness: fsm.Down}, new(repair.Report), week, 2 * week, false},
		{"needed again", 2, week, healed, needed, week, 2 * week, false},
		{"no survey yet", 2, week, healed, nil, week, 2 * week, false},
		{"none is to be", 2, Never, healed, new(repair.Report), week, 2 * week, false},
		{"before the level is raised", 1, week, healed, new(repair.Report), week, 2 * week, false},
		{"drained", 2, Never, fsm.Node{Num: 1, Liveness: fsm.Down, Service: fsm.Drained}, nil, time.Minute, time.Minute, true},
		{"drained just now", 2, week, fsm.Node{Num: 1, Liveness: fsm.Down, Service: fsm.Drained}, nil, time.Minute - 1, time.Hour, false},
		{"draining", 2, week, fsm.Node{Num: 1, Liveness: fsm.Down, Service: fsm.Draining}, nil, time.Hour, time.Hour, false},
		{"drained, before the level is raised", 1, week, fsm.Node{Num: 1, Liveness: fsm.Down, Service: fsm.Drained}, nil, time.Hour, time.Hour, false},
	} {
		g := newFakeGroup(t)
		g.apply(&fsm.RaiseLevel{Level: test.level, Needs: "x"})
		v := &Services{group: g.group(), config: DefaultConfig(), repair: new(Repair)}
		v.settings().ForgetAfter = test.after
		v.repair.surveyed.Store(test.report)
		if got := v.mayForget(&test.node, test.seen, test.silent); got != test.want {
			t.Errorf("%s: %t", test.name, got)
		}
	}
}

// A DataNode that came back is not healed any more, whatever the leader remembers.
func TestHealedUntilItReports(t *testing.T) {
	last := time.Unix(1000, 0)
	h := &healed{since: map[fsm.NodeNum]time.Time{1: last, 2: last, 3: last}}
	nodes := []fsm.Node{
		{Num: 1, Liveness: fsm.Down, LastHeartbeat: last},
		{Num: 2, Liveness: fsm.Up, LastHeartbeat: last},
		{Num: 3, Liveness: fsm.Down, LastHeartbeat: last.Add(time.Second)}, // it had come back
		{Num: 4, Liveness: fsm.Down, LastHeartbeat: last},
	}
	h.mark(nodes)
	for i, want := range []bool{true, false, false, false} {
		if nodes[i].Healed != want {
			t.Errorf("DataNode number %d: %t", i+1, nodes[i].Healed)
		}
	}
}
