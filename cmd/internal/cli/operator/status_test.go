package operator

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestJudgeMembers(t *testing.T) {
	well := func(id dfs.NodeID) memberRow {
		return memberRow{ID: string(id), Role: admin.RoleVoter, Reachable: true, Term: 4, AppliedIndex: 20_000, Follows: "nn1"}
	}
	for _, test := range []struct {
		name     string
		harm     func(*membersReply)
		problem  string // "" when all is well
		mayFail  int
		lastLine string
	}{
		{"well", func(*membersReply) {}, "", 1, "All agree: nn1 is the leader in term 4. 3 of 3 respond: one more may fail."},
		{"a little behind", func(r *membersReply) { r.Members[1].Lag = 30 }, "", 1, "All agree"},
		{"silent", func(r *membersReply) { r.Members[2].Reachable = false }, "nn3 does not respond", 0, "2 of 3 respond: no more may fail."},
		{"nothing applied", func(r *membersReply) { r.Members[2].AppliedIndex, r.Members[2].Lag = 0, 20_000 }, "nn3 has applied nothing", 1, "there are problems"},
		{"far behind", func(r *membersReply) { r.Members[1].Lag = maxLag + 1 }, "nn2 is 10001 log entries behind", 1, "there are problems"},
		{"stuck", func(r *membersReply) { r.Members[1].Lag, r.Members[1].stuck = 3, true }, "nn2 is 3 log entries behind and stalled", 1, "there are problems"},
		{"problem", func(r *membersReply) { r.Members[1].Problem = "nobody reaches it at http://x:1" }, "nn2 has a problem: nobody reaches it at http://x:1", 1, "there are problems"},
		{"alone", func(r *membersReply) { r.Members[1].Follows = "" }, "nn2 follows no leader", 0, "2 of 3 respond"},
		{"astray", func(r *membersReply) { r.Members[1].Follows = "nn2" }, "nn2 follows nn2 in term 4, not nn1", 0, "2 of 3 respond"},
		{"another term", func(r *membersReply) { r.Members[1].Term = 3 }, "nn2 follows nn1 in term 3, not nn1 in term 4", 1, "there are problems"},
		{"no leader", func(r *membersReply) { r.Leader = nil }, "There is no leader", 1, "3 of 3 respond"},
		{"too few", func(r *membersReply) { r.Members[1].Reachable, r.Members[2].Reachable = false, false }, "nn2 does not respond", -1, "1 of 3 respond: a majority is missing."},
		{"no vote", func(r *membersReply) { r.Members[2].Role = admin.RoleNonvoter }, "", 0, "2 of 2 respond: no more may fail."},
	} {
		reply := membersReply{NodeID: "nn1", Term: 4, Leader: &admin.Address{ID: "nn1"}}
		reply.Members = []memberRow{well("nn1"), well("nn2"), well("nn3")}
		test.harm(&reply)
		reply.evaluate()
		said := strings.Join(reply.Problems, "\n")
		if reply.Agree != (test.problem == "") || !strings.Contains(said, test.problem) || reply.MayFail != test.mayFail {
			t.Errorf("%s: agree %v, %d may fail, %q", test.name, reply.Agree, reply.MayFail, said)
		}
		if line := verdict(reply); !strings.Contains(line, test.lastLine) || strings.Contains(line, "All agree") != reply.Agree {
			t.Errorf("%s: %q", test.name, line)
		}
	}
}

// TestProblemsOfNodes: one that is full, and one that was drained and switched off,
// need nobody.
func TestProblemsOfNodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		health := func(status int, says string) string {
			server := port.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				protocol.WriteJSON(w, status, protocol.HealthReply{ID: "dn1", Status: says})
			}))
			return server.URL
		}
		c := inproc.NewClient(t, client.Config{NameNodes: []string{"http://127.0.0.1:1"}})
		well := health(http.StatusOK, protocol.StatusOK)
		node := func(state, service, url string, writable bool) admin.Node {
			return admin.Node{ID: "dn1", State: state, Service: service, URL: url, Writable: writable}
		}
		unreachable := node(admin.StateUp, admin.InService, well, true)
		unreachable.Problem = "nobody reaches it"
		healed := node(admin.StateDown, admin.InService, well, true)
		healed.Healed = true
		for name, test := range map[string]struct {
			node admin.Node
			says string
		}{
			"well":                {node(admin.StateUp, admin.InService, well, true), ""},
			"full":                {node(admin.StateUp, admin.InService, well, false), ""},
			"failing":             {node(admin.StateUp, admin.InService, health(http.StatusServiceUnavailable, "its disk is broken"), false), "dn1 rejects writes: its disk is broken"},
			"not there":           {node(admin.StateUp, admin.InService, "http://127.0.0.1:1", false), "dn1 rejects writes: it does not respond"},
			"down":                {node(admin.StateDown, admin.InService, well, true), "dn1 is down"},
			"down while drained":  {node(admin.StateDown, admin.StateDrained, well, true), ""},
			"down while draining": {node(admin.StateDown, admin.StateDraining, well, true), "dn1 is down"},
			"suspect":             {node(admin.StateSuspect, admin.InService, well, true), "dn1 has been unresponsive"},
			"down and healed":     {healed, "dfs admin forget dn1"},
			"unreachable":         {unreachable, "dn1: nobody reaches it"},
		} {
			got := problemsOfNodes(t.Context(), admin.New(c), []admin.Node{test.node}, false)
			if (len(got) > 0) != (test.says != "") || !strings.Contains(strings.Join(got, "\n"), test.says) {
				t.Errorf("%s: %q, want %q", name, got, test.says)
			}
		}
	})
}

func TestUpgraded(t *testing.T) {
	old, newer := admin.Daemon{ID: "dn1", MinLevel: 1, MaxLevel: 1}, admin.Daemon{ID: "dn2", Version: "0.2.0", MinLevel: 1, MaxLevel: 2}
	down := admin.Daemon{ID: "dn3", Problem: "it is down"}
	for _, test := range []struct {
		name  string
		reply admin.Upgrade
		done  bool
		says  string
	}{
		{"done", admin.Upgrade{Level: 2, Next: 2, FinalizeIn: -1, DataNodes: []admin.Daemon{newer, down}}, true, "at feature level 2, the highest"},
		{"a DataNode is left", admin.Upgrade{Level: 2, Next: 2, FinalizeIn: -1, DataNodes: []admin.Daemon{old, newer}}, false, "dn1 runs an earlier version"},
		{"a NameNode is left", admin.Upgrade{Level: 1, Next: 1, Obstacle: "nn3 runs an earlier version: upgrade it", FinalizeIn: -1}, false, "nn3 runs an earlier version: upgrade it."},
		{"by hand", admin.Upgrade{Level: 1, Next: 2, FinalizeIn: -1}, false, "until 'dfs admin upgrade finalize'"},
		{"by itself", admin.Upgrade{Level: 1, Next: 2, FinalizeIn: 7_200_000}, true, "for another 2h0m0s"},
	} {
		if got := upgraded(test.reply); got != test.done {
			t.Errorf("%s: %v", test.name, got)
		}
		if lines := upgradeLines(test.reply); !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, test.says) }) {
			t.Errorf("%s: %q", test.name, lines)
		}
	}
}

func TestAnOldLeaderDoesNotMakeItsLevelTheHighest(t *testing.T) {
	old, newer := admin.Daemon{ID: "nn1", Version: "0.11.0", MaxLevel: 12}, admin.Daemon{ID: "nn2", Version: "0.12.0", MaxLevel: 13}
	for _, test := range []struct {
		reply admin.Upgrade
		want  string
	}{
		{admin.Upgrade{Level: 12, Next: 12, Members: []admin.Daemon{old, newer}}, "nn1 runs version 0.11.0: upgrade it"},
		{admin.Upgrade{Level: 12, Next: 12, Members: []admin.Daemon{old}}, ""},
		{admin.Upgrade{Level: 12, Next: 13, Members: []admin.Daemon{newer}}, ""},
		{admin.Upgrade{Level: 12, Next: 12, Members: []admin.Daemon{old, newer}, Obstacle: "its own"}, "its own"},
	} {
		if got := obstacle(test.reply); got != test.want {
			t.Errorf("%+v: %q", test.reply, got)
		}
	}
}

func TestDescribeMembers(t *testing.T) {
	led := admin.Group{
		Term: 3, NodeID: "nn1", AppliedIndex: 9, Leader: &admin.Address{ID: "nn1"},
		Members: []admin.Member{{ID: "nn1", Role: admin.RoleLeader}, {ID: "nn2", Role: admin.RoleVoter}},
	}
	follower := led
	follower.NodeID = "nn2"
	behind := follower
	behind.Term, behind.AppliedIndex = 2, 7
	views := func(second admin.MemberView) []admin.MemberView {
		second.Member = admin.Member{ID: "nn2", Role: admin.RoleNonvoter}
		return []admin.MemberView{{Member: led.Members[0], View: led}, second}
	}
	for name, test := range map[string]struct {
		group  admin.Group
		second admin.MemberView
		agree  bool
		says   string
	}{
		"all well":    {led, admin.MemberView{View: follower}, true, "All agree: nn1 is the leader in term 3"},
		"behind":      {led, admin.MemberView{View: behind}, false, "there are problems"},
		"unreachable": {led, admin.MemberView{Err: dfs.Errorf(dfs.Unavailable, "gone")}, false, "there are problems"},
		"no leader":   {admin.Group{}, admin.MemberView{}, false, "1 of 1 respond"}, // nn2 has no vote
	} {
		reply := describe(test.group, views(test.second))
		reply.evaluate()
		if reply.Agree != test.agree || !strings.Contains(verdict(reply), test.says) {
			t.Errorf("%s: %+v, %s", name, reply, verdict(reply))
		}
		if test.group.Leader != nil && reply.Members[1].Role != admin.RoleVoter {
			t.Errorf("%s: the leader's word on the role is lost", name)
		}
		if lag := reply.Members[1].Lag; (name == "behind") != (lag == 2) {
			t.Errorf("%s: nn2 is %d entries behind", name, lag)
		}
	}
}
