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
	var next time.Time // attempt to hand over, at the earliest
	for dfs.Sleep(ctx, spaceInterval) == nil {
		s.eligibility.mark() // records the applied index, which Facts reports later
		if s.lookForSpace() {
			next = time.Time{} // if the disk fills up again, hand over without waiting
		}
		// It does not wait for the barrier: a leader that still replays its log serves nobody.
		if !s.state.leads() {
			continue
		}
		lack := s.eligibility.ownLack()
		if lack == "" {
			continue
		}
		s.eligibility.probe(ctx, s.eligibility.followers()) // so that HandsOver has fresh facts
		if !s.HandsOver() || time.Now().Before(next) {
			continue
		}
		s.logger.Warn("this NameNode is not fit to lead, and transfers leadership", "reason", lack)
		next = time.Now().Add(handoverPeriod)
		if err := s.handOver(ctx); err != nil {
			next = time.Now().Add(handoverRetry)
			s.logger.Warn("leadership could not be transferred; trying again", "error", err)
		}
	}
}

// lookForSpace checks the free space, logs a change, and tells whether a full disk has free space again.
func (s *succession) lookForSpace() (freed bool) {
	before := s.dir.Full()
	now := s.dir.LookForSpace()
	switch {
	case now && !before:
		s.logger.Error("the disk of the meta-dir is full; free some space")
	case before && !now:
		s.logger.Info("the disk of the meta-dir has free space again")
	}
	return before && !now
}

// handOver transfers the leadership to the best voter, which must have a higher grade (see eligibility.Grade) than
// this leader or be fully eligible. So no two voters keep handing over to each other.
func (s *succession) handOver(ctx context.Context) error {
	if s.beforeHandOver != nil {
		if err := s.beforeHandOver(); err != nil {
			return err
		}
	}
	return s.leader.transfer(ctx, "", min(s.eligibility.ownGrade()+1, eligibility.Eligible))
}
