package namespace

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// TestWhoIsToBeEmptied: a replica that is being trimmed does not make its node
// one that is to be emptied.
func TestWhoIsToBeEmptied(t *testing.T) {
	d := &describer{report: new(repair.Report), locate: newLocator([]fsm.Node{
		{Num: 1, ID: "dn1"}, {Num: 2, ID: "dn2"}, {Num: 3, ID: "dn3", Service: fsm.Draining},
	})}
	action, _ := d.action(&repair.Problem{
		Kind: repair.Draining, Wanted: 2,
		Live: []fsm.NodeNum{1, 2, 3}, Serving: []fsm.NodeNum{1}, Doomed: []fsm.NodeNum{2},
	})
	if !strings.HasPrefix(action, "moving off dn3; ") {
		t.Errorf("%q", action)
	}
}

// TestProblemSize: what fsck lists is bounded by the longest paths, too.
func TestProblemSize(t *testing.T) {
	p := protocol.Problem{Files: []string{strings.Repeat("a", 4096)}, Live: make([]dfs.NodeID, 3), Action: "x"}
	if size := problemSize(&p); size < 4096+3*64 || size > 6000 {
		t.Errorf("%d bytes", size)
	}
	if problemSize(&protocol.Problem{}) < 100 {
		t.Error("nothing takes no bytes")
	}
}

// Numbers of forgotten DataNodes are in lists of replicas until they are swept.
func TestForgottenAreNotNamed(t *testing.T) {
	d := &describer{report: new(repair.Report), locate: newLocator([]fsm.Node{{Num: 1, ID: "dn1", URL: "http://dn1"}})}
	for _, test := range []struct {
		problem repair.Problem
		want    string
	}{
		{repair.Problem{Kind: repair.Missing, Wanted: 2, Chunk: fsm.Chunk{Replicas: []fsm.NodeNum{7}, Damaged: []fsm.NodeNum{7}}}, "no replica is left: restore the file from elsewhere"},
		{
			repair.Problem{Kind: repair.Missing, Wanted: 2, Chunk: fsm.Chunk{Damaged: []fsm.NodeNum{1, 7}}},
			"no good replica is left: the damaged ones are in quarantine on dn1",
		},
		{repair.Problem{Kind: repair.Under, Wanted: 2, Live: []fsm.NodeNum{1}, Chunk: fsm.Chunk{Damaged: []fsm.NodeNum{7}}}, "the leader handles this"},
	} {
		if got := d.problem(&test.problem); got.Action != test.want {
			t.Errorf("%+v: %q; want %q", test.problem, got.Action, test.want)
		}
	}
	if got := d.locate.replicas([]fsm.NodeNum{7, 1}); len(got) != 1 || got[0].ID != "dn1" {
		t.Errorf("a reader is sent to %+v", got)
	}
	if got := d.locate.targets(1, []fsm.NodeNum{7, 1}); len(got) != 1 {
		t.Errorf("a writer is sent to %+v", got)
	}
}
