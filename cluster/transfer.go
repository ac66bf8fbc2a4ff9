package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

const (
	catchUpTimeout = 2 * time.Second        // for the target of a transfer, while writes go on
	drainTimeout   = 200 * time.Millisecond // for the writes in flight; a stalled state machine never finishes them
	transferPoll   = 2 * time.Millisecond
)

// Transfer hands the leadership to another voter, which must be eligible, except that it need not reach all other
// voters. When id is empty, it tries all such voters in turn, the best first. It returns nil when this node no
// longer leads.
//
// Writes are paused only once the target has responded and caught up, and then for about
// two election timeouts at most.
//
// Raft's own LeadershipTransfer is not used. It refuses writes for as long as a call to
// the target hangs, and after an interruption it may do so in all later terms
// (hashicorp/raft#696).
func (l *leadership) Transfer(ctx context.Context, id dfs.NodeID) error {
	return l.transfer(ctx, id, eligibility.Eligible)
}

// Yield is Transfer for a leader that cannot serve. Any successor is better than that, so it tries
// every voter that responds, the best first.
func (l *leadership) Yield(ctx context.Context) error {
	return l.transfer(ctx, "", eligibility.CannotServe)
}

// transfer tries the candidates whose grade (see successors.go) is least or better. The id "" means all other voters.
func (l *leadership) transfer(ctx context.Context, id dfs.NodeID, least eligibility.Grade) error {
	term := termLed(l.raft)
	if term == 0 {
		return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader")
	}
	if id == l.state.id {
		return nil
	}
	candidates, err := l.candidates(id)
	if err != nil {
		return err
	}
	// failure is at first why there may be no target, and then why the last target did not take over.
	targets, failure := l.awaitSuccessors(ctx, term, candidates, least)
	for _, target := range targets {
		failure = l.transferTo(ctx, term, target.server)
		if failure == nil {
			return nil
		}
		if termLed(l.raft) != term {
			return failure
		}
	}
	if termLed(l.raft) != term {
		return errNoLongerLeader()
	}
	return failure
}

// WasHandedOver tells whether this node got its leadership of a term by a transfer.
func (l *leadership) WasHandedOver(term uint64) bool { return l.transport.WasHandedOver(term) }

func errNoLongerLeader() error {
	return dfs.Errorf(dfs.NotLeader, "this NameNode is no longer the leader")
}

// transferTo hands the leadership of term to target. It first waits, while writes go on, until target holds the
// entries that this node holds now. Only then does it pause the writes, and hand over.
func (l *leadership) transferTo(ctx context.Context, term uint64, target raft.Server) error {
	last := l.raft.LastIndex()
	timeout := max(catchUpTimeout, l.electionTimeout())
	holdsLog := l.waitInTerm(ctx, term, timeout, func() bool { return l.transport.Replicated(target.ID, term) >= last })
	if termLed(l.raft) != term {
		return errNoLongerLeader()
	}
	if !holdsLog {
		return dfs.Errorf(dfs.Unavailable, "%s cannot become the leader: it has not caught up with the log; try again", target.ID)
	}
	if !l.writes.pause() {
		return dfs.Errorf(dfs.Unavailable, "another transfer of the leadership is in progress; try again")
	}
	defer l.writes.resume()
	err := l.handOver(ctx, term, target)
	if err != nil && termLed(l.raft) == term { // if this node no longer leads, the goal is reached despite err
		return dfs.Errorf(dfs.Unavailable, "%s did not take over the leadership; try again%w", target.ID, dfs.Private(err, ""))
	}
	return nil
}

// handOver has target stand for election with the whole log, and waits until that has
// ended this node's term. The caller has paused the writes.
func (l *leadership) handOver(ctx context.Context, term uint64, target raft.Server) error {
	timeout := l.electionTimeout()
	l.waitInTerm(ctx, term, drainTimeout, l.writes.idle) // go on even if writes are still in flight
	hasAll := func() bool { return l.transport.Replicated(target.ID, term) >= l.raft.LastIndex() }
	if !l.waitInTerm(ctx, term, timeout, hasAll) {
		return errors.New("it has not acknowledged the last entries")
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := l.transport.StartElection(ctx, target); err != nil {
		return err
	}
	for termLed(l.raft) == term {
		if err := dfs.Sleep(ctx, transferPoll); err != nil {
			return err
		}
	}
	return nil
}

// electionTimeout adapts raft's timeouts to the present speed of the disk, and returns the election timeout.
func (l *leadership) electionTimeout() time.Duration {
	l.timeouts.refresh()
	return l.raft.ReloadableConfig().ElectionTimeout
}

// waitInTerm tells whether condition comes true within timeout, while this node leads in term.
func (l *leadership) waitInTerm(ctx context.Context, term uint64, timeout time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for termLed(l.raft) == term {
		if condition() {
			return true
		}
		if dfs.Sleep(ctx, transferPoll) != nil {
			break
		}
	}
	return false
}

// resign transfers the leadership before a shutdown, so that the others need not wait for an election timeout.
func (l *leadership) resign(ctx context.Context, timeout time.Duration) {
	if l.raft.State() != raft.Leader || len(l.state.otherVoters("")) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := l.Yield(ctx); err != nil && dfs.CodeOf(err) != dfs.NotLeader {
		l.logger.Warn("stopping without transferring leadership", "error", err)
	}
}
