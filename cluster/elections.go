package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

const (
	// syncsPerElection is how many fsyncs an election may have to wait for. It is three disk commits of two
	// fsyncs each: the candidate's, the voters', and one that was already under way on either side.
	syncsPerElection = 6
	maxDoublings     = 16 // keeps the shift from overflowing
)

// electionTimeouts owns raft's heartbeat and election timeouts. It stretches them
// while elections cannot finish in time, and restores them when a leader is known.
//
// The backoff counts new terms, not attempts. A member without a quorum fails in the pre-vote, which starts
// no term. So its timeouts stay short, and it elects quickly when the others are back.
type electionTimeouts struct {
	state    *raftState
	syncTime func() time.Duration // of a typical recent fsync
	limit    time.Duration        // Config.DiskTimeout; no timeout is stretched beyond it
	logger   hclog.Logger

	mu         sync.Mutex
	configured Timing
	terms      int // entered since a leader was last known
}

// stretched returns the timeouts for a member that has entered so many terms without
// seeing a leader.
func (t Timing) stretched(terms int, syncTime, limit time.Duration) (heartbeat, election time.Duration) {
	// backOff doubles base once for each failed election, up to limit.
	backOff := func(base time.Duration, failures int) time.Duration {
		doubled := min(base, limit) << min(failures, maxDoublings)
		return min(doubled, limit)
	}
	// A candidate reads its timeout before it enters a term, so every term counted so far is a failed election.
	election = backOff(max(t.ElectionTimeout, syncsPerElection*syncTime), terms)
	// A voter waits one heartbeat timeout for the result of the latest term, so that term does not count as failed
	// yet. The heartbeat timeout is not adapted to the fsync time, because it is also how long a dead leader goes
	// unnoticed.
	heartbeat = backOff(t.HeartbeatTimeout, max(terms-1, 0))
	// The configured timeouts are the minimum, even if limit is lower.
	return max(t.HeartbeatTimeout, heartbeat), max(t.ElectionTimeout, election)
}

// observe ends the backoff when a leader becomes known, and refreshes the timeouts when this node becomes a
// candidate. It is the filter of a raft.Observer, so raft's main loop calls it synchronously. The observer's channel
// would be too late: a new leader would space its first heartbeats by the stretched timeout, and lose its lease.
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

// update calls change under the lock, and then recomputes raft's timeouts. It does nothing before raft runs.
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

// SetUint64 is part of raft.StableStore. It counts a write that raises the current term.
func (s countingTerms) SetUint64(key []byte, value uint64) error {
	const bootstrapTerm = 1 // is entered without an election
	r := s.timeouts.state.running.Load()
	setsTerm := r != nil && string(key) == "CurrentTerm"
	if setsTerm && value > max(r.CurrentTerm(), bootstrapTerm) {
		s.timeouts.update(func() { s.timeouts.terms++ })
	}
	return s.StableStore.SetUint64(key, value)
}
