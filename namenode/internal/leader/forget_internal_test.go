package leader

import (
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// TestMayForget: who is forgotten without anybody asking for it.
func TestMayForget(t *testing.T) {
	const week = 7 * 24 * time.Hour
	needed := &repair.Report{Needed: map[fsm.NodeNum]bool{1: true}}
	healed := fsm.Node{Num: 1, Liveness: fsm.Down, Healed: true}
	for _, test := range []struct {
		name         string
		after        time.Duration
		node         fsm.Node
		report       *repair.Report
		seen, silent time.Duration
		want         bool
	}{
		{"healed and silent for long", week, healed, new(repair.Report), time.Hour, week + 1, true},
		{"not for long enough", week, healed, new(repair.Report), week, week, false},
		{"a leader that has only just come", week, healed, new(repair.Report), time.Hour - 1, week + 1, false},
		{"a short time, which the leader has seen itself", time.Minute, healed, new(repair.Report), time.Minute, time.Minute + 1, true},
		{"a short time, not seen", time.Minute, healed, new(repair.Report), time.Minute - 1, time.Minute + 1, false},
		{"not healed", week, fsm.Node{Num: 1, Liveness: fsm.Down}, new(repair.Report), week, 2 * week, false},
		{"needed again", week, healed, needed, week, 2 * week, false},
		{"no survey yet", week, healed, nil, week, 2 * week, false},
		{"none is to be", 0, healed, new(repair.Report), week, 2 * week, false},
		{"drained", 0, fsm.Node{Num: 1, Liveness: fsm.Down, Service: fsm.Drained}, nil, time.Minute, time.Minute, true},
		{"drained just now", week, fsm.Node{Num: 1, Liveness: fsm.Down, Service: fsm.Drained}, nil, time.Minute - 1, time.Hour, false},
		{"draining", week, fsm.Node{Num: 1, Liveness: fsm.Down, Service: fsm.Draining}, nil, time.Hour, time.Hour, false},
	} {
		g := newFakeGroup(t)
		v := &Services{group: g.group(), config: DefaultConfig(), repair: new(Repair)}
		v.self.SetSettings(testSettings().With(clusterconfig.ForgetAfter, test.after.String()))
		v.repair.surveyed.Store(test.report)
		if got := v.mayForget(&test.node, test.seen, test.silent); got != test.want {
			t.Errorf("%s: %t", test.name, got)
		}
	}
}

// A DataNode that came back is not healed any more, whatever the leader remembers.
func TestHealedUntilItReports(t *testing.T) {
	last := time.Unix(1000, 0)
	h := &healed{heartbeats: map[fsm.NodeNum]time.Time{1: last, 2: last, 3: last}}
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
