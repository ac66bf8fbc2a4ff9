package raftdir

import (
	"context"
	"errors"
	"math"
	"sync"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/dfs-go/dfs-go/cluster/internal/wal"
)

// Raft's keys in its stable store.
var (
	keyCurrentTerm   = []byte("CurrentTerm")
	keyVoteTerm      = []byte("LastVoteTerm")
	keyVoteCandidate = []byte("LastVoteCand")
)

// votes persists the current term and the vote with one commit per election.
//
// Raft sets three keys one after the other, and raft-boltdb commits each with two
// fsyncs. But all that safety requires is that a restarted member never returns to
// an earlier term, and never votes a second time in a term. So on entering term T,
// votes stores T+1 as the current term: it reserves T. A member that crashes now
// restarts in T+1, where it has not voted, and rejects every request of T. Raft
// lets a member move to a later term at any time. A vote in a reserved term
// therefore needs no write.
//
// A restart in T+1 would depose the leader of T. So the reservation is settled in
// the background once T has a leader: the vote is stored, and only then T. A later
// vote in T reserves it again.
//
//	a crash                       restarts in
//	before T+1 is stored          the previous term; raft has not acted in T
//	while the vote is stored      T+1; a vote of an earlier term, whole or half, is ignored
//	after T is stored             T, with its vote
//
// These are raft's own keys with their usual meaning, so every release can continue
// from each of these states.
type votes struct {
	stable raft.StableStore // raft.db
	guard  wal.Guard        // runs each commit, and reports one that fails or hangs

	writing sync.Mutex // one commit at a time; taken before mu
	stored  vote       // the vote that is on disk; guarded by writing

	mu       sync.Mutex
	term     uint64 // as raft has set it
	vote     vote   // likewise
	voteTerm uint64 // raft sets this first; it takes effect with the candidate
	floor    uint64 // a restart begins in this term or a later one; above term while that is reserved
	settling bool   // the goroutine of settleInBackground runs

	background sync.WaitGroup
}

type vote struct {
	term      uint64
	candidate string
}

func openVotes(stable raft.StableStore, guard wal.Guard) (v *votes, err error) {
	defer DamageAsError(&err)()
	term, termErr := stable.GetUint64(keyCurrentTerm)
	voteTerm, voteErr := stable.GetUint64(keyVoteTerm)
	candidate, candidateErr := stable.Get(keyVoteCandidate)
	for _, err := range []error{termErr, voteErr, candidateErr} {
		if err != nil && !errors.Is(err, raftboltdb.ErrKeyNotFound) {
			return nil, err
		}
	}
	last := vote{voteTerm, string(candidate)}
	return &votes{stable: stable, guard: guard, stored: last, term: term, vote: last, voteTerm: voteTerm, floor: term}, nil
}

// current returns what raft has set.
func (v *votes) current() (term uint64, last vote) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.term, v.vote
}

// setTerm enters a term. Raft also sets the term that it is in already: at its
// start, and when a candidate hears from the leader.
func (v *votes) setTerm(term uint64) error {
	if current, _ := v.current(); term == current {
		return nil
	}
	floor := term + 1
	if term <= 1 { // nobody votes in these, and hasState recognizes a bootstrap by them
		floor = term
	}
	return v.reserve(floor, func() { v.term = term })
}

func (v *votes) setVoteTerm(term uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.voteTerm = term
}

// setCandidate completes a vote.
func (v *votes) setCandidate(candidate string) error {
	v.mu.Lock()
	cast := vote{v.voteTerm, candidate}
	reserved, floor := v.floor > cast.term, max(v.term, cast.term)+1
	if reserved {
		v.vote = cast
	}
	v.mu.Unlock()
	if reserved {
		return nil
	}
	return v.reserve(floor, func() { v.vote = cast })
}

// reserve stores floor as the current term, and then makes a change under mu.
func (v *votes) reserve(floor uint64, change func()) error {
	v.writing.Lock()
	defer v.writing.Unlock()
	if err := v.guard("term", func() error { return v.stable.SetUint64(keyCurrentTerm, floor) }); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.floor = floor
	change()
	return nil
}

// settleInBackground is called when entries were stored, which shows that the election
// is over. Any earlier, the commits of settle would delay the next election.
func (v *votes) settleInBackground() {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.floor <= v.term || v.settling {
		return
	}
	v.settling = true
	v.background.Go(func() {
		_ = v.settle() // the guard reports a disk that fails; on a full one the reservation stays
		v.mu.Lock()
		defer v.mu.Unlock()
		v.settling = false
	})
}

// settle replaces a reservation by the exact term and vote.
func (v *votes) settle() error {
	for {
		if done, err := v.settleStep(); done || err != nil {
			return err
		}
	}
}

// settleStep makes the next commit of settle: the candidate first, then the term of the vote, and last the
// current term, which ends the reservation. done means that nothing was left to store, or that the commit
// failed.
func (v *votes) settleStep() (done bool, err error) {
	v.writing.Lock()
	defer v.writing.Unlock()
	v.mu.Lock()
	term, last, reserved := v.term, v.vote, v.floor > v.term
	if last == v.stored {
		v.floor = term // before the commit: a vote cast during it must reserve again
	}
	v.mu.Unlock()
	next := v.stored
	var commit func() error
	switch {
	case !reserved && last == v.stored: // the disk has the exact term and vote
		return true, nil
	case last.candidate != v.stored.candidate:
		next.candidate = last.candidate
		commit = func() error { return v.stable.Set(keyVoteCandidate, []byte(last.candidate)) }
	case last.term != v.stored.term:
		next.term = last.term
		commit = func() error { return v.stable.SetUint64(keyVoteTerm, last.term) }
	default: // the vote is stored, so the reservation can end
		commit = func() error { return v.stable.SetUint64(keyCurrentTerm, term) }
	}
	if err := v.guard("term and vote", commit); err != nil {
		return true, err
	}
	v.stored = next
	return false, nil
}

// Set is part of raft.StableStore.
func (s *Store) Set(key, value []byte) error {
	if string(key) == string(keyVoteCandidate) {
		return s.votes.setCandidate(string(value))
	}
	return s.write("a key", func() error { return s.bolt.Set(key, value) })
}

// SetUint64 is part of raft.StableStore. Raft panics when it cannot save its term, so
// that failure is reported and not returned. The store takes no vote and no entry
// afterwards: the member promises nothing in a term that it will forget.
func (s *Store) SetUint64(key []byte, value uint64) error {
	switch string(key) {
	case string(keyVoteTerm):
		s.votes.setVoteTerm(value)
	case string(keyCurrentTerm):
		if err := s.enterTerm(value); err != nil {
			_ = s.fail(err) // reported
		}
	default:
		return s.write("a key", func() error { return s.bolt.SetUint64(key, value) })
	}
	return nil
}

// enterTerm first waits for the entries that this member appended as leader. The next
// leader may send the same ones, and raft acknowledges those without storing them again.
func (s *Store) enterTerm(term uint64) error {
	if err := s.AwaitDurable(context.Background(), math.MaxUint64); err != nil { // the watchdog bounds it
		return err
	}
	return s.votes.setTerm(term)
}

// Get is part of raft.StableStore.
func (s *Store) Get(key []byte) ([]byte, error) {
	if _, last := s.votes.current(); string(key) == string(keyVoteCandidate) && last.candidate != "" {
		return []byte(last.candidate), nil
	}
	return s.bolt.Get(key)
}

// GetUint64 is part of raft.StableStore.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	switch term, last := s.votes.current(); {
	case string(key) == string(keyCurrentTerm) && term > 0:
		return term, nil
	case string(key) == string(keyVoteTerm) && last.term > 0:
		return last.term, nil
	}
	return s.bolt.GetUint64(key)
}
