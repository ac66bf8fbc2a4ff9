package operator

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestWhyStalled(t *testing.T) {
	on := func(stuck bool, action string, nodes ...string) admin.Problem {
		return admin.Problem{Kind: protocol.ProblemDraining, Wanted: 3, Live: nodes, Stuck: stuck, Action: action}
	}
	elsewhere := on(true, "waiting for a DataNode with free space", "dn1", "dn3")
	for name, test := range map[string]struct {
		problems  []admin.Problem
		truncated bool
		chunks    int64
		want      string
	}{
		"stuck": {
			[]admin.Problem{on(true, "x", "dn1", "dn2"), elsewhere, on(true, "x", "dn2")}, false, 7,
			"2 chunks need a DataNode with free space that does not hold them: start another, or lower their replication with dfs setrep",
		},
		"one is stuck, another is not": {
			[]admin.Problem{on(false, "a copy will be scheduled soon", "dn2"), on(true, "x", "dn2")}, false, 7,
			"1 chunk needs a DataNode with free space that does not hold it: start another, or lower its replication with dfs setrep",
		},
		"waiting for something else": {
			[]admin.Problem{elsewhere, on(false, "waiting for the inventory of dn4", "dn2")}, false, 7, "7 chunks left; waiting for the inventory of dn4",
		},
		"not listed":           {[]admin.Problem{elsewhere}, true, 7, "7 chunks left; dfs fsck shows what else is pending"},
		"orphans":              {[]admin.Problem{elsewhere}, false, 1, "1 chunk left, which belong"},
		"nothing, but uploads": {nil, false, 0, "no chunk is left; uploads"},
	} {
		report := &admin.Report{Problems: test.problems, Truncated: test.truncated}
		if got := whyStalled(report, &admin.Node{ID: "dn2", Chunks: test.chunks}); !strings.HasPrefix(got, test.want) {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}

func TestNeeds(t *testing.T) {
	lost := func(wanted int, live ...string) admin.Problem {
		return admin.Problem{Wanted: wanted, Live: live, Lost: []string{"dn2"}}
	}
	for name, test := range map[string]struct {
		report admin.Report
		want   bool
	}{
		"nothing is wrong":     {admin.Report{}, false},
		"a replica is lacking": {admin.Report{Problems: []admin.Problem{lost(3, "dn1", "dn3")}}, true},
		"it was the last":      {admin.Report{Problems: []admin.Problem{lost(1)}}, true},
		"there are enough":     {admin.Report{Problems: []admin.Problem{lost(1, "dn1", "dn3")}}, false},
		"not all are listed":   {admin.Report{Truncated: true}, true},
	} {
		if got := needs(&test.report, "dn2"); got != test.want {
			t.Errorf("%s: %v", name, got)
		}
		if needs(&test.report, "dn7") && !test.report.Truncated {
			t.Errorf("%s: of another node", name)
		}
	}
}

func TestStateAndService(t *testing.T) {
	for want, n := range map[string]admin.Node{
		"up":            {State: admin.StateUp, Service: admin.InService},
		"down":          {State: admin.StateDown},
		"draining":      {State: admin.StateDraining, Service: admin.StateDraining},
		"down,draining": {State: admin.StateDown, Service: admin.StateDraining},
		"down,drained":  {State: admin.StateDown, Service: admin.StateDrained, Healed: true},
		"down,healed":   {State: admin.StateDown, Service: admin.InService, Healed: true},

		"down,draining,healed": {State: admin.StateDown, Service: admin.StateDraining, Healed: true},
	} {
		if got := stateAndService(n); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestDrainNamesRetainedChunks(t *testing.T) {
	var report admin.Report
	report.KeptAside = 3
	if got := whyStalled(&report, &admin.Node{ID: "dn2", Chunks: 2}); !strings.Contains(got, "dfs admin kept") {
		t.Errorf("the reason is %q", got)
	}
}
