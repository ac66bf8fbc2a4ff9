package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/eligibility"
)

const (
	spaceInterval  = time.Second      // between two checks of this member's disk space and eligibility
	handoverPeriod = 30 * time.Second // from letting another member lead to doing it again
	handoverRetry  = 2 * time.Second  // after an attempt that failed
)

// succession owns the reaction to becoming ineligible: it looks at this member every second, and has a
// leader that is not eligible transfer the leadership.
type succession struct {
	state          *raftState
	leader         *leadership
	eligibility    *eligibilityWatch
	dir            *raftdir.Dir
	logger         hclog.Logger
	beforeHandOver func() error // for tests; may be nil
}

// CheckSpace returns nil while this member has disk space for more log. Otherwise it says what to do: Unavailable
// while another member is about to take over the leadership, NoSpace when there is no other.
func (s *succession) CheckSpace() error {
	switch {
	case !s.dir.Full():
		return nil
	case s.state.leads() && !s.HandsOver():
		return dfs.Errorf(dfs.NoSpace, "the disk of NameNode %s is full, and no other can lead: free some space on the disk of its meta-dir", s.state.id)
	}
	return dfs.Errorf(dfs.Unavailable, "the disk of NameNode %s is full; another will lead in a moment", s.state.id)
}

// HandsOver tells whether another voter would serve better than this leader, and will lead in a moment.
func (s *succession) HandsOver() bool { return s.eligibility.hasSuccessor() }

// watchSelf checks this member every second until ctx ends. If it leads, is not eligible, and a better voter
// exists, it transfers the leadership.
func (s *succession) watchSelf(ctx context.Context) {
	var notBefore time.Time // the earliest time for the next attempt to hand over
	for dfs.Sleep(ctx, spaceInterval) == nil {
		s.eligibility.recordApplied()
		if freed := s.lookForSpace(); freed {
			notBefore = time.Time{} // if the disk fills up again, hand over without waiting
		}
		// A leader that has not passed its barrier counts too: while it replays its log, it serves nobody.
		if !s.state.leads() {
			continue
		}
		reason := s.eligibility.ownIneligibility()
		if reason == "" {
			continue
		}
		s.eligibility.probe(ctx, s.eligibility.followers()) // so that HandsOver has fresh facts
		if !s.HandsOver() || time.Now().Before(notBefore) {
			continue
		}
		s.logger.Warn("this NameNode is not fit to lead, and transfers leadership", "reason", reason)
		notBefore = time.Now().Add(handoverPeriod)
		if err := s.handOver(ctx); err != nil {
			notBefore = time.Now().Add(handoverRetry)
			s.logger.Warn("leadership could not be transferred; trying again", "error", err)
		}
	}
}

// lookForSpace checks the free space, logs a change, and tells whether a full disk has free space again.
func (s *succession) lookForSpace() (freed bool) {
	wasFull := s.dir.Full()
	isFull := s.dir.LookForSpace()
	freed = wasFull && !isFull
	switch {
	case isFull && !wasFull:
		s.logger.Error("the disk of the meta-dir is full; free some space")
	case freed:
		s.logger.Info("the disk of the meta-dir has free space again")
	}
	return freed
}

// handOver transfers the leadership to the best voter, which must have a higher grade (see eligibility.Grade) than
// this leader or be fully eligible. So no two voters keep handing over to each other.
func (s *succession) handOver(ctx context.Context) error {
	if s.beforeHandOver != nil {
		if err := s.beforeHandOver(); err != nil {
			return err
		}
	}
	least := min(s.eligibility.ownGrade()+1, eligibility.Eligible)
	return s.leader.transfer(ctx, "", least)
}
