package leader

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// DialForClock dials the other NameNodes, and returns as soon as a majority confirms the clock.
// So a new leader does not wait for the one that has just failed.
func (f *NameNodeContacts) DialForClock() {
	f.forgetClocks()
	members, err := f.peers.Members()
	if err != nil {
		return
	}
	ctx, cancel := context.WithCancel(f.ctx)
	defer cancel()
	var dialling sync.WaitGroup
	for _, m := range members {
		if m.ID == f.self.ID || !m.Voter {
			continue
		}
		dialling.Go(func() {
			seen := f.dial(ctx, m.ID)
			if !seen.reached {
				return
			}
			f.mu.Lock()
			f.known[m.ID] = seen
			f.mu.Unlock()
			if f.majorityConfirms(members) {
				cancel()
			}
		})
	}
	dialling.Wait()
}

// forgetClocks discards the clock readings of the other NameNodes until they are reached again, because this
// NameNode's clock may have been stepped since.
func (f *NameNodeContacts) forgetClocks() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, seen := range f.known {
		seen.reached = false
		f.known[id] = seen
	}
}

// OnlyVoter tells whether this NameNode has nobody to confirm its clock.
func (f *NameNodeContacts) OnlyVoter() bool {
	members, err := f.peers.Members()
	if err != nil {
		return false
	}
	return !slices.ContainsFunc(members, func(m cluster.Member) bool { return m.Voter && m.ID != f.self.ID })
}

// ClockConfirmed tells whether a majority of the voters, this one included, had about the same
// time when they were last reached.
func (f *NameNodeContacts) ClockConfirmed() bool {
	members, err := f.peers.Members()
	return err == nil && f.majorityConfirms(members)
}

// VoterSkews returns how far the clock of each voter that was last reached is ahead of this one. It
// returns nil unless those voters, this one included, are a majority. allRestarted says that all those voters
// have restarted since the previous leadership.
func (f *NameNodeContacts) VoterSkews() (skews []time.Duration, allRestarted bool) {
	members, err := f.peers.Members()
	if err != nil {
		return nil, false
	}
	voters := 0
	allRestarted = true
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if skew, known := f.skewOf(m.ID); known {
			skews = append(skews, skew)
			if allRestarted && !f.hasRestarted(m.ID) {
				allRestarted = false
			}
		}
	}
	if 2*len(skews) <= voters {
		return nil, false
	}
	return skews, allRestarted
}

// hasRestarted tells whether a member that was reached runs as a different process from the one that the state
// listed when this leadership began.
func (f *NameNodeContacts) hasRestarted(id dfs.NodeID) bool {
	nonce := f.lastSeen(id).nonce
	if id == f.self.ID {
		nonce = f.Itself().Want.Nonce
	}
	return nonce != f.noncesAtStart[id] // each process has a random nonce of its own
}

// skewOf returns how far a member's clock is ahead of this one, if it was reached. For this NameNode it returns 0.
func (f *NameNodeContacts) skewOf(id dfs.NodeID) (skew time.Duration, known bool) {
	seen := f.lastSeen(id)
	return seen.skew, seen.reached || id == f.self.ID
}

// majorityConfirms tells whether most voters have about the same time as this NameNode.
func (f *NameNodeContacts) majorityConfirms(members []cluster.Member) bool {
	return f.majorityHas(0, members)
}

// majorityHas tells whether the clocks of most voters are ahead of this one by about the given skew.
func (f *NameNodeContacts) majorityHas(skew time.Duration, members []cluster.Member) bool {
	voters, agreeing := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if voterSkew, known := f.skewOf(m.ID); known && (voterSkew-skew).Abs() <= ClockTolerance {
			agreeing++
		}
	}
	return 2*agreeing > voters
}

// handOverIfClockIsWrong hands the leadership to a voter whose clock a majority confirms, if no majority confirms
// this NameNode's clock.
func (f *NameNodeContacts) handOverIfClockIsWrong(members []cluster.Member) {
	if f.majorityConfirms(members) || time.Since(f.peers.HandedOver()) < handOverPause {
		return
	}
	var successors []dfs.NodeID
	for _, m := range members {
		if skew, known := f.skewOf(m.ID); m.Voter && known && f.majorityHas(skew, members) {
			successors = append(successors, m.ID)
		}
	}
	if len(successors) == 0 {
		return
	}
	skew, _ := f.skewOf(successors[0])
	f.self.Logger.Error("most NameNodes have another time than this one, so leadership is being transferred; synchronize this machine's clock", "to", successors[0], "problem", clockProblem(skew, f.self.ID))
	f.handOverToOneOf(successors)
}
