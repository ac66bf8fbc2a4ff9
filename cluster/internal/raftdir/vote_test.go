package raftdir

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/hashicorp/raft-boltdb/v2"

	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// crashingDisk checks, after every commit and every promise, what any release would
// find if the power failed now.
type crashingDisk struct {
	t    *testing.T
	name string

	mu       sync.Mutex
	numbers  map[string]uint64
	values   map[string][]byte
	commits  int
	term     uint64            // that raft has entered
	promised map[uint64]string // votes that raft has given
}

func newCrashingDisk(t *testing.T, name string) (*crashingDisk, *votes) {
	d := &crashingDisk{t: t, name: name, numbers: map[string]uint64{}, values: map[string][]byte{}, promised: map[uint64]string{}}
	v, err := openVotes(d, func(_ string, write func() error) error { return write() })
	if err != nil {
		t.Fatal(err)
	}
	return d, v
}

func (d *crashingDisk) change(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
	term, voteTerm, candidate := d.numbers["CurrentTerm"], d.numbers["LastVoteTerm"], string(d.values["LastVoteCand"])
	if promised, ok := d.promised[term]; term < d.term || ok && (voteTerm != term || candidate != promised) {
		d.t.Errorf("%s: in term %d it would restart in term %d, with a vote of term %d for %q, and could vote again", d.name, d.term, term, voteTerm, candidate)
	}
	// Raft repeats a stored vote without looking at the candidate's log.
	if voteTerm >= term && candidate != "" && candidate != d.promised[voteTerm] {
		d.t.Errorf("%s: it would restart with a vote of term %d for %q that it never gave", d.name, voteTerm, candidate)
	}
}

func (d *crashingDisk) Set(key, value []byte) error {
	d.change(func() { d.values[string(key)] = value; d.commits++ })
	return nil
}

func (d *crashingDisk) SetUint64(key []byte, value uint64) error {
	d.change(func() { d.numbers[string(key)] = value; d.commits++ })
	return nil
}

func (d *crashingDisk) Get([]byte) ([]byte, error)       { return nil, raftboltdb.ErrKeyNotFound }
func (d *crashingDisk) GetUint64([]byte) (uint64, error) { return 0, raftboltdb.ErrKeyNotFound }

func TestNoCrashAllowsASecondVote(t *testing.T) {
	for seed := uint64(0); seed < 200 && !t.Failed(); seed++ {
		random := rand.New(rand.NewPCG(seed, 0))
		d, v := newCrashingDisk(t, fmt.Sprint("seed ", seed))
		term, voted := uint64(1), true
		for range 50 {
			var err error
			switch step := random.IntN(6); {
			case step == 0:
				term, voted = term+1+random.Uint64N(2), false
				err = v.setTerm(term)
				d.change(func() { d.term = term })
			case step == 1 && !voted:
				candidate := fmt.Sprint("nn", random.IntN(3))
				v.setVoteTerm(term)
				err, voted = v.setCandidate(candidate), true
				d.change(func() { d.promised[term] = candidate })
			default:
				_, err = v.settleStep()
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		if err := v.settle(); err != nil {
			t.Fatal(err)
		}
		d.change(func() {
			if got := d.numbers["CurrentTerm"]; term > 1 && got != term {
				t.Errorf("seed %d: settled at term %d instead of %d", seed, got, term)
			}
		})
	}
}

func TestAnElectionWaitsForOneCommit(t *testing.T) {
	d, v := newCrashingDisk(t, "election")
	for term := uint64(2); term < 5; term++ {
		err := errors.Join(v.setTerm(term), v.setTerm(term))
		v.setVoteTerm(term)
		if err := errors.Join(err, v.setCandidate(fmt.Sprint("nn", term))); err != nil {
			t.Fatal(err)
		}
	}
	if d.commits != 3 {
		t.Errorf("three elections took %d commits", d.commits)
	}
}

// TestReservationIsSettled: a follower that is killed later restarts in the leader's term.
func TestReservationIsSettled(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		s := newStore(t, func(err error) { t.Error(err) })
		var stable raft.StableStore = s
		if err := errors.Join(stable.SetUint64(keyCurrentTerm, 7), stable.SetUint64(keyVoteTerm, 7), stable.Set(keyVoteCandidate, []byte("nn2"))); err != nil {
			t.Fatal(err)
		}
		holds := func(store raft.StableStore) bool {
			term, _ := store.GetUint64(keyCurrentTerm)
			voteTerm, _ := store.GetUint64(keyVoteTerm)
			candidate, _ := store.Get(keyVoteCandidate)
			return term == 7 && voteTerm == 7 && string(candidate) == "nn2"
		}
		if !holds(s) {
			t.Error("raft does not read what it has set")
		}
		if err := s.StoreLog(&raft.Log{Index: 1, Term: 7}); err != nil {
			t.Fatal(err)
		}
		virtual.Eventually(t, "raft.db has the term and the vote", func() bool { return holds(s.bolt) })
	})
}
