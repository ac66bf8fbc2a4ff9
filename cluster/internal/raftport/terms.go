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
	// maxTermJump is how far other nodes may raise this node's term within termPeriod. It allows for half a year of
	// continuous elections, or for sixteen restores, each of which skips 2^20 terms.
	maxTermJump = 1 << 24
	termPeriod  = time.Hour
	askEvery    = time.Second // the members are asked for their terms at most this often
)

// terms validates the terms that other nodes report. A term only grows and is never forgotten, so a term near the
// largest number would leave no room for further elections. A jump of more than maxTermJump is therefore refused.
//
// A member that has really missed so many elections asks the other members, and accepts the term that a majority
// of them has reached. A node that is just joining knows no members, so it dials the address of the leader that
// contacts it, and asks there.
type terms struct {
	current func() uint64 // of this node
	// ask finds out in the background which term a majority has reached, and passes it to report. While no
	// members are known, it reports the term of the node at addr instead. addr may be empty.
	ask func(addr string, report func(uint64))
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
// empty. On a rejection check also asks the members for their terms, so that a retry passes if they confirm the term.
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
	known := max(t.base, t.attested)
	if term <= wire.MaxTerm && term-min(term, known) <= maxTermJump {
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

// majorityTerm returns the highest term that a majority of the group has reached: 7 for three members in the terms
// 9, 7 and 4. It sorts reported, the terms of the members that responded, and returns 0 if they are no majority.
func majorityTerm(reported []uint64, groupSize int) uint64 {
	slices.SortFunc(reported, func(a, b uint64) int { return cmp.Compare(b, a) }) // highest first
	if majority := groupSize/2 + 1; len(reported) >= majority {
		return reported[majority-1]
	}
	return 0
}

// askTerms is terms.ask: it asks all voters for their terms, in the background.
func (p *Port) askTerms(addr string, report func(uint64)) {
	p.spawn(func() {
		voters := p.view.voters()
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
			report(majorityTerm(reached, len(voters)))
		}
	})
}
