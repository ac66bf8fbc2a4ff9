package namenode_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func (n *nameNode) upgrade() (status protocol.UpgradeReply) {
	n.t.Helper()
	n.must(http.MethodGet, "/cluster/upgrade", nil, &status)
	return status
}

// front stands before the Raft port of a NameNode, and hangs up as one of the
// release before would when it is greeted in a version that it does not know.
type front struct {
	net.Listener
	host    *memnet.Host
	target  string
	earlier atomic.Bool
	carried sync.WaitGroup
}

func newFront(t *testing.T, target string) *front {
	t.Helper()
	f := &front{Listener: port.Listen(t), host: memnet.For(t).Host("nn3"), target: target}
	ctx, cancel := context.WithCancel(context.Background()) // it outlasts the NameNodes
	f.earlier.Store(true)
	f.carried.Go(func() {
		for {
			conn, err := f.Accept()
			if err != nil {
				return
			}
			f.carried.Go(func() { f.carry(ctx, conn) })
		}
	})
	t.Cleanup(func() {
		_ = f.Close()
		cancel()
		f.carried.Wait()
	})
	return f
}

func (f *front) carry(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	var greeting [5]byte // ends with the version
	if _, err := io.ReadFull(conn, greeting[:]); err != nil || f.earlier.Load() && greeting[4] > 1 {
		return
	}
	behind, err := f.host.DialContext(ctx, "tcp", f.target)
	if err != nil {
		return
	}
	defer behind.Close()
	context.AfterFunc(ctx, func() { _ = behind.Close() })
	if _, err := behind.Write(greeting[:]); err != nil {
		return
	}
	f.carried.Go(func() {
		_, _ = io.Copy(conn, behind)
		_ = conn.Close()
	})
	_, _ = io.Copy(behind, conn)
}

// fronted starts three NameNodes, of which nn3 looks like an earlier version. It
// never stands for election: it would know itself better.
func fronted(t *testing.T, change func(*namenode.Config)) ([]*nameNode, *front) {
	t.Helper()
	var f *front
	nodes, _ := group(t, func(config *namenode.Config) {
		if f == nil {
			f = newFront(t, config.Peers[2].RaftAddr)
		}
		config.Peers = slices.Clone(config.Peers)
		config.Peers[2].RaftAddr = f.Addr().String()
		if config.ID == "nn3" {
			neverStands(config)
		}
		change(config)
	})
	return nodes, f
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
		nodes, nn3 := fronted(t, func(config *namenode.Config) { config.FinalizeAfter = namenode.ByHand })
		leader := waitLeader(t, nodes[:2])
		status := leader.upgrade()
		if status.Level != 1 || status.Next != 1 || status.Obstacle != "nn3 runs an earlier version: upgrade it" || status.FinalizeIn != -1 {
			t.Fatalf("%+v", status)
		}
		nn3.earlier.Store(false)
		virtual.Eventually(t, "the level is raised", func() bool { return waitLeader(t, nodes).upgrade().Level == fsm.MaxLevel })
	})
}

// TestFinalizeByHand: the level of a group that is not new stays until somebody
// says so, and that is refused while one member runs an earlier version.
func TestFinalizeByHand(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, nn3 := fronted(t, func(config *namenode.Config) {
			config.FinalizeAfter = namenode.ByHand
			config.SetFoundingTime(-1)
		})
		leader := waitLeader(t, nodes[:2])
		leader.must(http.MethodPost, "/mkdir", `{"path":"/a"}`, nil)
		code, failure := leader.call(http.MethodPost, "/cluster/upgrade", nil, nil)
		if code != http.StatusPreconditionFailed || !strings.Contains(failure.Message, "nn3 runs an earlier version: upgrade it") {
			t.Fatalf("with an earlier member: %d %s", code, failure.Message)
		}
		nn3.earlier.Store(false)
		register(t, leader, "dn1")
		status := leader.upgrade()
		const next = fsm.PolicyLevel - 1 // dn1 does not say that it supports more
		if status.Level != 1 || status.Next != next || status.Obstacle != "" || status.FinalizeIn != -1 || len(status.Members) != 3 || len(status.DataNodes) != 1 {
			t.Fatalf("when all are upgraded: %+v", status)
		}
		for _, m := range status.Members {
			if m.Version != dfs.Version || m.MinLevel != fsm.MinLevel || m.MaxLevel != fsm.MaxLevel || m.Problem != "" {
				t.Errorf("%+v", m)
			}
		}
		leader.must(http.MethodPost, "/cluster/upgrade", protocol.Empty{}, &status)
		if status.Level != next || status.Next != next {
			t.Errorf("after it was finalized: %+v", status)
		}
		if code, failure = leader.call(http.MethodPost, "/cluster/upgrade", nil, nil); code != http.StatusPreconditionFailed || !strings.Contains(failure.Message, "DataNode dn1") {
			t.Errorf("with an earlier DataNode: %d %s", code, failure.Message)
		}
	})
}

func TestFinalizeByItself(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		config := testConfig(t, "nn1")
		config.FinalizeAfter = 2 * time.Second
		config.SetFoundingTime(-1)
		n := lead(t, config)
		began := time.Now()
		if status := n.upgrade(); status.Level != 1 || status.FinalizeIn <= 0 || status.FinalizeIn > 2000 {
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
		before.FinalizeAfter = namenode.ByHand
		before.SetFoundingTime(-1)
		n := lead(t, before)
		n.stop()
		n = lead(t, config) // a new group is raised before
		if status := n.upgrade(); status.Level != 1 || status.Next != fsm.MaxLevel || status.FinalizeIn <= time.Hour.Milliseconds() {
			t.Errorf("%+v", status)
		}
	})
}

// TestSilentMemberKeepsTheLevel: a member that does not answer may come back as
// any version.
func TestSilentMemberKeepsTheLevel(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes, leader := group(t, func(config *namenode.Config) {
			config.FinalizeAfter = namenode.ByHand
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
