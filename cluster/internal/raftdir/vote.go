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
// A restart in T+1 would depose the leader of T. So once T has a leader, the reservation
// is settled in the background: first the vote is stored, and then T replaces T+1 as the
// current term. A later vote in T reserves T again.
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
	vote     vote   // as raft has set it
	voteTerm uint64 // the term of the next vote: raft sets it first, and setCandidate then completes the vote
	floor    uint64 // a restart begins in this term or a later one; term is reserved while this is higher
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

// setTerm enters a term and reserves it. It does nothing for the current term, which raft
// sets again at its start, and when a candidate hears from the leader.
func (v *votes) setTerm(term uint64) error {
	if current, _ := v.current(); term == current {
		return nil
	}
	floor := term + 1
	if term <= 1 {
		// Terms 0 and 1 are stored exactly. Nobody votes in them, and hasState must see them to undo a bootstrap.
		floor = term
	}
	return v.reserve(floor, func() { v.term = term })
}

func (v *votes) setVoteTerm(term uint64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.voteTerm = term
}

// setCandidate completes the vote that setVoteTerm has begun. It writes to the disk only if the vote's term is not
// reserved, and then only to reserve it.
func (v *votes) setCandidate(candidate string) error {
	v.mu.Lock()
	cast := vote{v.voteTerm, candidate}
	// floor is the term to store if the vote's term is not reserved yet.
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

// reserve stores floor on the disk as the current term. If that succeeds, it calls change with mu held.
func (v *votes) reserve(floor uint64, change func()) error {
	v.writing.Lock()
	defer v.writing.Unlock()
	commit := func() error { return v.stable.SetUint64(keyCurrentTerm, floor) }
	if err := v.guard("term", commit); err != nil {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.floor = floor
	change()
	return nil
}

// settleInBackground starts settle in a goroutine, if the term is reserved. It is called when entries were stored,
// which shows that the election is over. Any earlier, the commits of settle would delay the next election.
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
	term, last := v.term, v.vote
	reserved := v.floor > v.term
	voteIsStored := last == v.stored
	if voteIsStored {
		// This step ends the reservation, if there is one. Record that before the commit, so that a vote which
		// is cast during the commit reserves the term again.
		v.floor = term
	}
	v.mu.Unlock()
	next := v.stored // the vote that is on the disk after this step
	var commit func() error
	switch {
	case voteIsStored && !reserved: // the disk has the exact term and vote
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

// SetUint64 is part of raft.StableStore. Raft panics when it cannot save its term, so that error fails the store,
// and is not returned. A failed store takes no vote and no entry, so the member promises nothing in a term that it
// will forget.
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

// enterTerm waits until the whole log is durable, and then sets the term. Entries that this member appended as the
// leader may not be durable yet. The next leader may send the same ones, and raft acknowledges those without storing
// them again.
func (s *Store) enterTerm(term uint64) error {
	// The wait needs no timeout, because Store.watch reports an fsync that hangs.
	if err := s.AwaitDurable(context.Background(), math.MaxUint64); err != nil {
		return err
	}
	return s.votes.setTerm(term)
}

// Get is part of raft.StableStore. It answers the vote's candidate from memory, as the disk may not have it yet.
func (s *Store) Get(key []byte) ([]byte, error) {
	_, last := s.votes.current()
	if string(key) == string(keyVoteCandidate) && last.candidate != "" {
		return []byte(last.candidate), nil
	}
	return s.bolt.Get(key)
}

// GetUint64 is part of raft.StableStore. It answers the current term and the vote's term from memory, as the disk
// may have other values. While they are unset it asks raft.db, which returns the "not found" that raft expects.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	term, last := s.votes.current()
	switch {
	case string(key) == string(keyCurrentTerm) && term > 0:
		return term, nil
	case string(key) == string(keyVoteTerm) && last.term > 0:
		return last.term, nil
	}
	return s.bolt.GetUint64(key)
}
