package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// syncsPerElection allows for one commit of two fsyncs on the candidate, then one
	// on the voters, and one that either has to wait for.
	syncsPerElection = 6
	maxDoublings     = 16 // keeps the shift from overflowing
)

// electionTimeouts owns raft's heartbeat and election timeouts. It stretches them
// while elections cannot finish in time, and restores them when a leader is known.
//
// It counts terms, not attempts. A member without a quorum fails in the pre-vote,
// which starts no term, and so is as quick as ever when the others are back.
type electionTimeouts struct {
	state    *raftState
	syncTime func() time.Duration // of a typical recent fsync
	limit    time.Duration        // that no timeout is stretched beyond
	logger   hclog.Logger

	mu         sync.Mutex
	configured Timing
	terms      int // entered since a leader was last known
}

// stretched returns the timeouts for a member that has entered so many terms without
// seeing a leader.
func (t Timing) stretched(terms int, syncTime, limit time.Duration) (heartbeat, election time.Duration) {
	// Needed, doubled so often, between configured and limit.
	stretch := func(configured, needed time.Duration, doublings int) time.Duration {
		return max(configured, min(min(needed, limit)<<min(doublings, maxDoublings), limit))
	}
	// A candidate reads its timeout before it enters a term, so every term counted so far is a failed election.
	election = stretch(t.ElectionTimeout, max(t.ElectionTimeout, syncsPerElection*syncTime), terms)
	// A voter waits one heartbeat timeout for the result of the latest term, so that term does not count as failed
	// yet. The heartbeat timeout is not adapted to the fsync time, because it is also how long a dead leader goes
	// unnoticed.
	return stretch(t.HeartbeatTimeout, t.HeartbeatTimeout, max(terms-1, 0)), election
}

// observe is the filter of a raft.Observer, which raft's main loop calls directly.
// A channel would be too late: a new leader derives the interval of its first
// heartbeats from the heartbeat timeout, while its lease cannot be stretched.
func (e *electionTimeouts) observe(o *raft.Observation) bool {
	if seen, ok := o.Data.(raft.LeaderObservation); ok && seen.LeaderID != "" {
		e.update(func() { e.terms = 0 })
	} else if o.Data == raft.Candidate {
		e.refresh()
	}
	return false // the observation is not passed on to a channel
}

// refresh adapts the timeouts to the disk as it is now.
func (e *electionTimeouts) refresh() { e.update(func() {}) }

// update makes a change under the lock, and hands raft the timeouts that follow.
func (e *electionTimeouts) update(change func()) {
	r := e.state.running.Load()
	if r == nil {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	change()
	// leaderLease.keepLease decides when a leader steps down, and raft's own lease is only a long backstop.
	// ReloadConfig would refuse so long a lease, so it is shortened for the call.
	setRaftLease(r, e.configured.LeaderLease)
	defer setRaftLease(r, max(e.configured.LeaderLease, e.limit))
	c := r.ReloadableConfig()
	c.HeartbeatTimeout, c.ElectionTimeout = e.configured.stretched(e.terms, e.syncTime(), e.limit)
	if err := r.ReloadConfig(c); err != nil {
		e.logger.Error("cannot change the election timeouts", "error", err)
	} else if c.HeartbeatTimeout > e.configured.HeartbeatTimeout {
		e.logger.Warn("elections keep failing; backing off", "terms", e.terms, "election_timeout", c.ElectionTimeout)
	}
}

// countingTerms tells electionTimeouts of each new term, which raft reports to
// nobody but its stable store.
type countingTerms struct {
	raft.StableStore
	timeouts *electionTimeouts
}

// SetUint64 is part of raft.StableStore. Elections begin with term 2.
func (s countingTerms) SetUint64(key []byte, value uint64) error {
	if r := s.timeouts.state.running.Load(); r != nil && string(key) == "CurrentTerm" && value > max(r.CurrentTerm(), 1) {
		s.timeouts.update(func() { s.timeouts.terms++ })
	}
	return s.StableStore.SetUint64(key, value)
}
