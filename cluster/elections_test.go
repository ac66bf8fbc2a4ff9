package cluster

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestStretchedTimeouts(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		terms                            int
		sync, limit, heartbeat, election time.Duration
	}{
		{0, ms, time.Minute, 400 * ms, 400 * ms},
		{1, ms, time.Minute, 400 * ms, 800 * ms},
		{2, ms, time.Minute, 800 * ms, 1600 * ms},
		{4, ms, time.Minute, 3200 * ms, 6400 * ms},
		{1000, time.Hour, time.Minute, time.Minute, time.Minute},
		{0, 300 * ms, time.Minute, 400 * ms, 1800 * ms},
		{2, 300 * ms, time.Minute, 800 * ms, 7200 * ms},
		{9, time.Second, ms, 400 * ms, 400 * ms}, // never below what is configured
	} {
		if heartbeat, election := DefaultTiming().stretched(c.terms, c.sync, c.limit); heartbeat != c.heartbeat || election != c.election {
			t.Errorf("%+v: %s and %s", c, heartbeat, election)
		}
	}
}

// TestTimeoutsBackOffUntilALeaderIsKnown has a member see elections that nobody wins.
func TestTimeoutsBackOffUntilALeaderIsKnown(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		victim, speaker := others(nodes, leader)[0], others(nodes, leader)[1]
		leader.Abandon(errRefusedByFSM)
		header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(speaker.cfg.ID), Addr: []byte(speaker.cfg.RaftAddr)}
		id, addr, term := raft.ServerID(victim.cfg.ID), raft.ServerAddress(victim.cfg.RaftAddr), victim.Term()
		timeout := func() time.Duration { return victim.raft.ReloadableConfig().HeartbeatTimeout }
		configured := timeout()
		for range 3 {
			term++
			request := &raft.RequestVoteRequest{RPCHeader: header, Term: term, LeadershipTransfer: true}
			if err := speaker.transport.RequestVote(id, addr, request, new(raft.RequestVoteResponse)); err != nil {
				t.Fatal(err)
			}
		}
		if timeout() != 4*configured {
			t.Errorf("after two failed elections the timeout is %s, from %s", timeout(), configured)
		}
		virtual.Eventually(t, "the configured timeout is back", func() bool {
			err := speaker.transport.AppendEntries(id, addr, &raft.AppendEntriesRequest{RPCHeader: header, Term: term}, new(raft.AppendEntriesResponse))
			return err == nil && timeout() == configured
		})
	})
}

// TestReadsGoOnWhileFollowersAreInAnFsync: only acknowledged heartbeats let a read pass,
// and they are also what keeps the leader's lease.
func TestReadsGoOnWhileFollowersAreInAnFsync(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		var stalled atomic.Int64
		nodes := newGroup(t, 3)
		leader := leaderOf(t, nodes...)
		term, release := leader.Term(), make(chan struct{})
		resume := sync.OnceFunc(func() { close(release) })
		defer resume()
		for _, n := range others(nodes, leader) {
			n.onSync(func(func() bool) {
				stalled.Add(1)
				<-release
			})
		}
		ctx := testContext(t)
		last, applied := leader.raft.LastIndex(), make(chan error, 1)
		go func() {
			_, err := leader.Apply(ctx, []byte("late"))
			applied <- err
		}()
		virtual.Eventually(t, "both followers stall", func() bool { return stalled.Load() == 2 && leader.raft.LastIndex() > last })
		for range 50 {
			if err := leader.ReadIndex(ctx); err != nil {
				t.Fatal(err)
			}
		}
		if len(applied) > 0 {
			t.Error("an entry was committed that no follower has stored")
		}
		resume()
		if err := <-applied; err != nil || leader.Term() != term {
			t.Errorf("term %d became %d: %v", term, leader.Term(), err)
		}
	})
}
