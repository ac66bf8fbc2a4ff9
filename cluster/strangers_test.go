package cluster

import (
	"encoding/json"
	"errors"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/impostor"
	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/memnet"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// readable has snapshots verified as the state machine of these tests reads them.
func readable(c *Config) {
	c.VerifySnapshot = func(r io.Reader) error {
		var state journalState
		return json.NewDecoder(r).Decode(&state)
	}
}

// withoutOne returns the leader and a follower of a group of three, and the ID and address
// of the third, which has gone for good.
func withoutOne(t *testing.T) (leader, follower *node, id dfs.NodeID, gone string) {
	t.Helper()
	nodes := newGroup(t, 3, readable)
	leader = leaderOf(t, nodes...)
	apply(t, nodes, "one")
	victim, follower := others(nodes, leader)[0], others(nodes, leader)[1]
	awaitEntry(t, follower, "one")
	victim.crash()
	return leader, follower, victim.cfg.ID, victim.cfg.RaftAddr
}

// TestImpostor takes the part of a member that is gone, knows its cluster, and
// sends what would harm: nothing of it stays.
func TestImpostor(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader, follower, id, gone := withoutOne(t)
		nodes := []*node{leader, follower}
		term := leader.Term()
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(gone)}
		config := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(id), Address: raft.ServerAddress(gone)}}})
		garbage := &raft.InstallSnapshotRequest{RPCHeader: header, SnapshotVersion: 1, Term: term, LastLogIndex: 1 << 20, LastLogTerm: term, Configuration: config, ConfigurationIndex: 1, Size: 1 << 16}
		from := impostor.NewOn(t, memnet.For(t).Host("impostor"), impostor.Greeting(id, leader.machine.clusterID(), gone))
		for _, to := range nodes {
			addr := raft.ServerAddress(to.cfg.RaftAddr)
			refused := func(what string, err error) {
				t.Helper()
				if err == nil || errors.Is(err, impostor.ErrUnwelcome) {
					t.Errorf("%s: %v", what, err)
				}
			}
			for _, far := range []uint64{1<<64 - 1, 1 << 63, 1 << 40} {
				refused("a term", from.AppendEntries("x", addr, &raft.AppendEntriesRequest{RPCHeader: header, Term: far}, new(raft.AppendEntriesResponse)))
				refused("a vote", from.RequestVote("x", addr, &raft.RequestVoteRequest{RPCHeader: header, Term: far, LeadershipTransfer: true}, new(raft.RequestVoteResponse)))
				refused("a pre-vote", from.RequestPreVote("x", addr, &raft.RequestPreVoteRequest{RPCHeader: header, Term: far}, new(raft.RequestPreVoteResponse)))
			}
			refused("a hand-over", from.TimeoutNow("x", addr, &raft.TimeoutNowRequest{RPCHeader: header}, new(raft.TimeoutNowResponse)))
			members := &raft.AppendEntriesRequest{RPCHeader: header, Term: term, Entries: []*raft.Log{{Index: 1, Term: 1, Type: raft.LogConfiguration, Data: []byte("garbage")}}}
			refused("members", from.AppendEntries("x", addr, members, new(raft.AppendEntriesResponse)))
			for range 2 {
				refused("a snapshot", from.InstallSnapshot("x", addr, garbage, new(raft.InstallSnapshotResponse), io.LimitReader(zeros{}, garbage.Size)))
			}
			other := *garbage
			other.Configuration = []byte("garbage")
			refused("a snapshot with odd members", from.InstallSnapshot("x", addr, &other, new(raft.InstallSnapshotResponse), io.LimitReader(zeros{}, garbage.Size)))
		}
		apply(t, nodes, "two")
		awaitEntry(t, follower, "two")
		if got, _, _ := follower.Leader(); got != leader.cfg.ID || leader.Term() != term {
			t.Errorf("%s leads, in term %d instead of %d", got, leader.Term(), term)
		}
		for _, n := range nodes {
			if found, err := n.dir.Snapshots.List(); err != nil || len(found) > 0 {
				t.Errorf("%s keeps %d snapshots, %v", n.cfg.ID, len(found), err)
			}
			n.crash()
			n.start()
		}
		apply(t, nodes, "three")
	})
}

// TestStrangers: who is no member, or takes the part of one that lives, does not
// get as far as raft, whether or not it knows the cluster.
func TestStrangers(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		cluster := leader.machine.clusterID()
		listener := listen(t, "other", "127.0.0.1:0") // answers, though not as a NameNode
		for name, h := range map[string]wire.Hello{
			"a stranger":             impostor.Greeting("stranger", cluster, listener.Addr().String()),
			"a stranger, no address": impostor.Greeting("stranger", cluster, ""),
			"a member, no cluster":   impostor.Greeting(nodes[1].cfg.ID, "", nodes[1].cfg.RaftAddr),
			"a member that lives":    impostor.Greeting(nodes[1].cfg.ID, cluster, nodes[1].cfg.RaftAddr),
			"itself":                 impostor.Greeting(nodes[0].cfg.ID, cluster, ""),
		} {
			conn := port.Dial(t, nodes[0].cfg.RaftAddr)
			w, err := impostor.Greet(conn, h)
			if conn.Close(); err != nil || w.Status == wire.StatusOK {
				t.Errorf("%s: status %d, %v", name, w.Status, err)
			}
		}
		if got, _, _ := nodes[0].Leader(); got != leader.cfg.ID {
			t.Errorf("%s leads", got)
		}
	})
}

// TestPausedSender: a snapshot of which nothing more comes holds up nobody, and
// leaves nothing behind.
func TestPausedSender(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader, follower, id, gone := withoutOne(t)
		nodes := []*node{leader, follower}
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(gone)}
		config := raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(id), Address: raft.ServerAddress(gone)}}})
		from := impostor.NewOn(t, memnet.For(t).Host("impostor"), impostor.Greeting(id, leader.machine.clusterID(), gone))
		pausing, paused := io.Pipe()
		sent := make(chan error, 1)
		go func() {
			q := &raft.InstallSnapshotRequest{RPCHeader: header, SnapshotVersion: 1, Term: leader.Term(), LastLogIndex: 1 << 20, LastLogTerm: leader.Term(), Configuration: config, ConfigurationIndex: 1, Size: 1 << 26}
			sent <- from.InstallSnapshot("x", raft.ServerAddress(follower.cfg.RaftAddr), q, new(raft.InstallSnapshotResponse), pausing)
		}()
		if _, err := io.Copy(paused, io.LimitReader(zeros{}, 1<<20)); err != nil {
			t.Fatal(err)
		}
		incoming := func() int {
			found, err := filepath.Glob(filepath.Join(follower.cfg.Dir, "incoming-*.tmp"))
			if err != nil {
				t.Fatal(err)
			}
			return len(found)
		}
		virtual.Eventually(t, "the snapshot begins", func() bool { return incoming() == 1 })
		applied, dripping := make(chan struct{}), make(chan struct{})
		go func() { // so slowly that it has no end, and not so slowly that it is given up
			defer close(dripping)
			for {
				select {
				case <-applied:
					return
				case <-time.After(100 * time.Millisecond):
				}
				if _, err := paused.Write(make([]byte, 16<<10)); err != nil {
					t.Errorf("it was given up: %v", err)
					return
				}
			}
		}()
		apply(t, nodes, "two") // needs the follower
		close(applied)
		<-dripping
		virtual.Eventually(t, "the snapshot is given up", func() bool { return incoming() == 0 })
		paused.Close()
		if err := <-sent; err == nil {
			t.Error("it was installed")
		}
		virtual.Eventually(t, "the place of the snapshot is free", func() bool {
			next, err := follower.dir.Incoming.Begin(id, 0, 1, paused) // refused while one of a later term is under way
			if err == nil {
				next.End()
			}
			return err == nil
		})
	})
}

// TestLeaderUnknownToOneThatWasAway: a member comes back after another has joined
// and leads. Its own list of members lacks that one; the others know it.
func TestLeaderUnknownToOneThatWasAway(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		away := others(nodes, leader)[0]
		apply(t, nodes, "one")
		away.crash()
		joiner := newJoiner(t, "nn4")
		ctx := testContext(t)
		if err := leader.Join(ctx, "nn4", joiner.address); err != nil {
			t.Fatal(err)
		}
		awaitVoter(t, leader, "nn4")
		makeLeader(t, nodes, joiner)
		apply(t, []*node{joiner}, "two")
		away.start()
		awaitEntry(t, away, "two")
	})
}

// TestJoinOfAGroupInALateTerm: a new member knows of no elections, and believes
// those of the group that lets it in.
func TestJoinOfAGroupInALateTerm(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		leader := newNode(t, "nn1")
		image := seedImage(leader)
		image.Term = 1 << 40
		if err := raftdir.Seed(leader.cfg.Dir, image); err != nil {
			t.Fatal(err)
		}
		leader.start()
		leaderOf(t, leader)
		joiner := newJoiner(t, "nn2")
		ctx := testContext(t)
		if err := leader.Join(ctx, "nn2", joiner.address); err != nil {
			t.Fatal(err)
		}
		apply(t, []*node{leader, joiner}, "new")
		awaitEntry(t, joiner, "new")
	})
}
