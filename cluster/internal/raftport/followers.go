package raftport

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// reachablePoll is how often awaitReachable checks again: about the interval of raft's heartbeats.
const reachablePoll = 50 * time.Millisecond

var errOutdated = errors.New("the request has waited while the follower was unreachable, and is outdated")

// followers is what this node, as leader, knows of the replication to each other member.
type followers struct {
	mu          sync.Mutex
	replicated  map[raft.ServerID]seat.Memory // the furthest acknowledgement of the latest term
	unreachable map[raft.ServerID]bool        // the last request failed
}

func newFollowers() *followers {
	return &followers{replicated: make(map[raft.ServerID]seat.Memory), unreachable: make(map[raft.ServerID]bool)}
}

// recordReplicated keeps acked if it is of a later term than the known one, or further in the same term.
func (f *followers) recordReplicated(id raft.ServerID, acked seat.Memory) {
	f.mu.Lock()
	defer f.mu.Unlock()
	known := f.replicated[id]
	furtherInTerm := acked.Term == known.Term && acked.Index > known.Index
	if acked.Term > known.Term || furtherInTerm {
		f.replicated[id] = acked
	}
}

func (f *followers) recordRequest(id raft.ServerID, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.unreachable[id] = err != nil
}

func (f *followers) isUnreachable(id raft.ServerID) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.unreachable[id]
}

// Replicated returns up to which index a follower has acknowledged the log of term. Those
// entries are durable on this node, too. It returns 0 if the latest acknowledgement is of another term.
func (t *Transport) Replicated(id raft.ServerID, term uint64) uint64 {
	t.followers.mu.Lock()
	defer t.followers.mu.Unlock()
	if acked := t.followers.replicated[id]; acked.Term == term {
		return acked.Index
	}
	return 0
}

// awaitReachable waits, if the last request to a follower has failed, until the follower responds to a heartbeat.
// This lets a follower that returns get its entries at once. Raft doubles its pause after each failed attempt to
// replicate, up to ten seconds, and does not cut the pause short when the follower returns. So the attempts are held
// back here instead of failing. Heartbeats are retried after half a heartbeat timeout at most.
//
// The wait also ends when this node no longer leads in term, or the follower is no longer a member.
//
// After a wait it returns errOutdated, so that raft makes its request anew.
func (t *Transport) awaitReachable(id raft.ServerID, term uint64) error {
	view := t.receiver.view
	var outdated error // stays nil if there is no wait
	for t.followers.isUnreachable(id) && view.TermLed() == term && isIn(view.Members(), dfs.NodeID(id)) {
		if err := dfs.Sleep(t.receiver.ctx, reachablePoll); err != nil {
			return err
		}
		outdated = errOutdated
	}
	return outdated
}

// WasHandedOver tells whether a leader has told this node to stand for election in a term.
func (t *Transport) WasHandedOver(term uint64) bool { return t.receiver.handedOver.Load() == term }

// StartElection tells a follower to stand for election at once. It returns when the
// follower has confirmed that, or when ctx ends.
func (t *Transport) StartElection(ctx context.Context, follower raft.Server) error {
	done := make(chan error, 1)
	send := func() {
		request := &raft.TimeoutNowRequest{RPCHeader: t.receiver.header}
		done <- t.TimeoutNow(follower.ID, follower.Address, request, new(raft.TimeoutNowResponse))
	}
	if !t.spawn(send) {
		return net.ErrClosed
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}
