package raftport

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	// maxTermJump is how far others may raise the term within termPeriod: more
	// than a group can elect in half a year that never settles on a leader, and
	// as far as sixteen restores go, each of which begins 2^20 terms later.
	maxTermJump = 1 << 24
	termPeriod  = time.Hour
	askEvery    = time.Second // the members are asked for their terms at most this often
)

// terms validates the terms that other nodes report. A term only grows and is never forgotten, so one near the
// largest number would let nobody lead again. A jump of more than maxTermJump is therefore refused.
//
// A member that has really missed so many elections asks the other members, and accepts the term that a majority
// of them has reached. One that is just joining, and knows no members, asks the node at the address of the
// leader that contacts it.
type terms struct {
	current func() uint64 // of this node
	// ask calls told, later, with the term that a majority has reached; while no
	// members are known, with that of the node at addr. addr may be empty.
	ask func(addr string, told func(uint64))
	now func() time.Time

	mu          sync.Mutex
	base        uint64    // this node's term when the current termPeriod began
	begun       time.Time // when that period began
	attested    uint64    // the highest term that ask has reported
	requestedAt time.Time // of the last call of ask
}

func newTerms() *terms {
	return &terms{current: func() uint64 { return 0 }, ask: func(string, func(uint64)) {}, now: time.Now}
}

// check refuses a term that elections cannot explain. addr is the address that the sender of the term claims, or
// empty.
func (t *terms) check(term uint64, addr []byte) error {
	own := t.current()
	if term <= own {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	if t.begun.IsZero() || now.Sub(t.begun) >= termPeriod {
		t.base, t.begun = own, now
	}
	// Accept a term at most maxTermJump above the known one. min keeps the subtraction from wrapping around.
	if known := max(t.base, t.attested); term <= wire.MaxTerm && term-min(term, known) <= maxTermJump {
		return nil
	}
	if now.Sub(t.requestedAt) >= askEvery {
		t.requestedAt = now
		t.ask(string(addr), t.learn)
	}
	return dfs.Errorf(dfs.Invalid, "term %d is implausible: this node is in term %d, and elections cannot explain the difference", term, own)
}

// learn takes note of the term that a majority has reached.
func (t *terms) learn(term uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.attested = max(t.attested, term)
}

// reachedByMost returns the highest term that a majority of a group of so many members has reached. terms are
// those of the members that responded; if they are no majority, it returns 0. For 9, 7 and 4 of three members it
// is 7.
func reachedByMost(terms []uint64, members int) uint64 {
	slices.SortFunc(terms, func(a, b uint64) int { return cmp.Compare(b, a) })
	if most := members/2 + 1; len(terms) >= most {
		return terms[most-1]
	}
	return 0
}

// askTerms is terms.ask: it asks all voters for their terms, in the background.
func (p *Port) askTerms(addr string, told func(uint64)) {
	p.spawn(func() {
		voters := slices.DeleteFunc(slices.Clone(p.view.Members()), func(m raft.Server) bool { return m.Suffrage != raft.Voter })
		if len(voters) == 0 && addr != "" {
			voters = []raft.Server{{Address: raft.ServerAddress(addr)}}
		}
		reached := make([]uint64, 0, len(voters))
		for _, response := range p.ProbeAll(p.ctx, voters) {
			if response.Err == nil {
				reached = append(reached, response.Info.Term)
			}
		}
		if len(voters) > 0 {
			told(reachedByMost(reached, len(voters)))
		}
	})
}
