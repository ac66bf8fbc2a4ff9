package namenode_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (n *nameNode) upgrade() (status protocol.UpgradeReply) {
	n.t.Helper()
	n.must(http.MethodGet, "/cluster/upgrade", nil, &status)
	return status
}

// mixed starts three NameNodes, of which nn3 passes for one that supports no more than a level. It
// never stands for election: it would know itself better.
func mixed(t *testing.T, level uint64, change func(*namenode.Config)) []*nameNode {
	t.Helper()
	nodes, _ := group(t, func(config *namenode.Config) {
		if config.ID == "nn3" {
			neverStands(config)
			config.SetMaxLevel(level)
		}
		config.Set(clusterconfig.FinalizeAfter, "0")
		change(config)
	})
	return nodes
}

// upgraded restarts a NameNode of mixed as what it is.
func (n *nameNode) upgraded() *nameNode {
	n.stop()
	n.config.SetMaxLevel(0)
	return open(n.t, n.config)
}

func TestNewGroupIsAtTheHighestLevel(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		alone := single(t)
		if status := alone.upgrade(); status.Level != fsm.MaxLevel || status.Next != fsm.MaxLevel || status.Obstacle != "" || status.FinalizeIn != -1 {
			t.Errorf("a group of one, as soon as it leads: %+v", status)
		}
		nodes, _ := group(t)
		virtual.Eventually(t, "a group of three is at the highest level", func() bool {
			leader := leaderOf(nodes)
			return leader != nil && leader.upgrade().Level == fsm.MaxLevel
		})
	})
}

// TestNewGroupWaitsForAll: a new group with an earlier version in it begins at
// the level of that one, and is raised at once when it is upgraded soon.
func TestNewGroupWaitsForAll(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := mixed(t, dfs.FloorLevel, func(*namenode.Config) {})
		leader := waitLeader(t, nodes[:2])
		status := leader.upgrade()
		if status.Level != dfs.FloorLevel || status.Next != dfs.FloorLevel || status.Obstacle != "nn3 runs version "+dfs.Version+": upgrade it" || status.FinalizeIn != -1 {
			t.Fatalf("%+v", status)
		}
		nodes[2] = nodes[2].upgraded()
		virtual.Eventually(t, "the level is raised", func() bool { return waitLeader(t, nodes).upgrade().Level == fsm.MaxLevel })
	})
}

// TestFinalizeByHand: the level of a group that is not new stays until somebody
// says so, and that is refused while one member runs an earlier version.
func TestFinalizeByHand(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := mixed(t, dfs.FloorLevel, func(config *namenode.Config) { config.SetFoundingTime(-1) })
		leader := waitLeader(t, nodes[:2])
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)
		code, failure := leader.call(http.MethodPost, "/cluster/upgrade", nil, nil)
		if code != http.StatusPreconditionFailed || !strings.Contains(failure.Message, "nn3 runs version "+dfs.Version+": upgrade it") {
			t.Fatalf("with an earlier member: %d %s", code, failure.Message)
		}
		nodes[2] = nodes[2].upgraded()
		register(t, leader, "dn1")
		status := leader.upgrade()
		if status.Level != dfs.FloorLevel || status.Next != fsm.MaxLevel || status.Obstacle != "" || status.FinalizeIn != -1 || len(status.Members) != 3 || len(status.DataNodes) != 1 {
			t.Fatalf("when all are upgraded: %+v", status)
		}
		for _, m := range status.Members {
			if m.Version != dfs.Version || m.MinLevel != fsm.MinLevel || m.MaxLevel != fsm.MaxLevel || m.Problem != "" {
				t.Errorf("%+v", m)
			}
		}
		leader.must(http.MethodPost, "/cluster/upgrade", protocol.Empty{}, &status)
		if status.Level != fsm.MaxLevel || status.Next != fsm.MaxLevel {
			t.Errorf("after it was finalized: %+v", status)
		}
	})
}

func TestFinalizeByItself(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		config.Set(clusterconfig.FinalizeAfter, "2s")
		config.SetFoundingTime(-1)
		n := lead(t, config)
		began := time.Now()
		if status := n.upgrade(); status.Level != dfs.FloorLevel || status.FinalizeIn <= 0 || status.FinalizeIn > 2000 {
			t.Errorf("at first: %+v", status)
		}
		virtual.Eventually(t, "the level is raised", func() bool { return n.upgrade().Level == fsm.MaxLevel })
		if took := time.Since(began); took < time.Second {
			t.Errorf("it was raised after %s", took)
		}
	})
}

// TestGroupOfBeforeIsNotRaisedAtOnce: a group that was made by an earlier version,
// or by another process, has a way back.
func TestGroupOfBeforeIsNotRaisedAtOnce(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		before := config
		before.Set(clusterconfig.FinalizeAfter, "0")
		before.SetFoundingTime(-1)
		n := lead(t, before)
		n.stop()
		n = lead(t, config) // a new group is raised before
		if status := n.upgrade(); status.Level != dfs.FloorLevel || status.Next != fsm.MaxLevel || status.FinalizeIn <= time.Hour.Milliseconds() {
			t.Errorf("%+v", status)
		}
	})
}

// TestSilentMemberKeepsTheLevel: a member that does not answer may come back as
// any version.
func TestSilentMemberKeepsTheLevel(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t, func(config *namenode.Config) {
			config.Set(clusterconfig.FinalizeAfter, "0")
			config.SetFoundingTime(-1)
		})
		silent := others(nodes, leader)[0]
		id := silent.ID()
		silent.stop()
		code, failure := leader.call(http.MethodPost, "/cluster/upgrade", nil, nil)
		if code != http.StatusPreconditionFailed || !strings.Contains(failure.Message, string(id)+" could not be asked") {
			t.Fatalf("with a silent member: %d %s", code, failure.Message)
		}
	})
}

// TestOutgrown: a NameNode that meets an entry of a later version ends, and names
// the version. It answers nothing from a state that lacks what it could not
// read, and does not say that others have not done it. Started again, it has the
// entry in its log alone, and ends again.
func TestOutgrown(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		n := lead(t, config)
		if err := n.Outgrow(); err == nil {
			t.Error("it has carried out an entry that it cannot read")
		}
		ends := func() {
			t.Helper()
			n.mustFail("needs version 99.9", "this is version "+dfs.Version)
			if code, failure := n.call(http.MethodGet, "/stat?path=/", nil, nil); code < 300 {
				t.Errorf("a halted NameNode answered a read: %d %+v", code, failure)
			}
			if code, failure := n.call(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil); code < 300 || failure.Code == dfs.Internal {
				t.Errorf("a halted NameNode was asked for a change: %d %+v", code, failure)
			}
		}
		ends()
		n.stop()
		n = open(t, config)
		ends()
	})
}
