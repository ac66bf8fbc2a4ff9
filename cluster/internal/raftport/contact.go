package raftport

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// contacts records when this node last heard from its leader, or as leader from each
// follower. These times decide when a leader is replaced or steps down, never what is read or committed.
type contacts struct {
	mu         sync.Mutex
	leader     time.Time                   // when the leader's last message came; zero when leaderConn has ended
	leaderConn *trackedConn                // of the leader's last message
	followers  map[raft.ServerID]time.Time // when each last responded
}

func (c *contacts) recordLeader(conn *trackedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.leader, c.leaderConn = time.Now(), conn
}

// recordEnd forgets the contact with the leader if conn, which has ended, brought its last message.
func (c *contacts) recordEnd(conn *trackedConn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.leaderConn == conn {
		c.leader, c.leaderConn = time.Time{}, nil
	}
}

func (c *contacts) recordFollower(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.followers == nil {
		c.followers = make(map[raft.ServerID]time.Time)
	}
	c.followers[id] = time.Now()
}

// LeaderContact returns when a leader's message last arrived, whether or not raft has
// seen it. It returns the zero time if there was none, or if its connection has ended,
// as that of a killed process does.
func (t *Transport) LeaderContact() time.Time {
	c := &t.receiver.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.leader
}

// FollowerContact returns when a member last responded to this node as its leader.
func (t *Transport) FollowerContact(id raft.ServerID) time.Time {
	c := &t.receiver.contacts
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.followers[id]
}

// QuorumContact returns the latest time since which enough of the other voters have
// responded to make a majority with this node.
func (t *Transport) QuorumContact(otherVoters []raft.Server) time.Time {
	times := []time.Time{time.Now()} // this node is always in contact with itself
	c := &t.receiver.contacts
	c.mu.Lock()
	for _, voter := range otherVoters {
		times = append(times, c.followers[voter.ID])
	}
	c.mu.Unlock()
	slices.SortFunc(times, func(a, b time.Time) int { return b.Compare(a) })
	return times[len(times)/2] // newest first, so a majority is at least this recent
}

// StepDown makes raft a follower if it leads in term. Raft has no call for that, but a leader steps down when it
// gets a heartbeat of its own term. So StepDown passes it such a heartbeat, which names no leader.
func (t *Transport) StepDown(ctx context.Context, term uint64) {
	t.tellRaft(ctx, &raft.AppendEntriesRequest{ProtocolVersion: raft.ProtocolVersionMax, Term: term})
}

// StandForElection makes raft a candidate as a leadership transfer does, so that voters grant their votes
// although they hear a leader.
func (t *Transport) StandForElection(ctx context.Context) {
	t.tellRaft(ctx, &raft.TimeoutNowRequest{RPCHeader: t.receiver.header})
}

// tellRaft passes a request to this member's raft as if a peer had sent it.
func (t *Transport) tellRaft(ctx context.Context, request any) {
	select {
	case t.receiver.consume <- raft.RPC{Command: request, RespChan: make(chan raft.RPCResponse, 1)}:
	case <-ctx.Done():
	}
}
