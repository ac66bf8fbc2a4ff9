package leader

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// newClockOf returns the cluster's time for a new leadership.
func newClockOf(self *member.Self) *Clock {
	return NewClock(ClockConfig{
		Wall: self.WallClock, State: self.StateTime, JumpedFrom: self.Meta.Current().ClockJumpedFrom,
		SaveJump: func(from time.Time) error {
			err := self.Meta.SetClockJump(from)
			if err != nil {
				self.Logger.Error("a jump of the clock cannot be recorded, so nothing expires", "error", err)
			} else if !from.IsZero() {
				self.Logger.Warn("the clock has jumped, or this machine was off; nothing expires until 'dfs admin accept-clock'", "from", from.UTC())
			}
			return err
		},
	})
}

// compareClocks calls dial, which dials the other NameNodes, and takes their clocks as a vote on this one.
func (l *Leader) compareClocks(dial func()) {
	l.Clock.Compare(func() (ClockVote, []time.Duration) {
		dial()
		switch {
		case l.NameNodes.OnlyVoter():
			return ClockAlone, nil
		case l.NameNodes.ClockConfirmed():
			return ClockConfirmed, nil
		}
		skews, allRestarted := l.NameNodes.VoterSkews()
		if allRestarted {
			return ClockRestarted, skews
		}
		return ClockUnconfirmed, skews
	})
}

// WatchClocks compares the clocks of the NameNodes regularly, and at once when the members have changed. It is the
// only receiver of Raft's notices of such changes, so it passes each notice on by calling membersChanged.
func (l *Leader) WatchClocks(membersChanged func()) error {
	ticker := time.NewTicker(l.config.ReachInterval / 2) // twice as often as the DataNodes are probed
	defer ticker.Stop()
	dial := l.NameNodes.LookAround // the full check; a change of members gets the quicker DialForClock
	for {
		l.compareClocks(dial)
		l.UndoClockJump()
		select {
		case <-l.ctx.Done():
			return l.ctx.Err()
		case <-ticker.C:
			dial = l.NameNodes.LookAround
		case <-l.self.Raft.MembersChanged():
			dial = l.NameNodes.DialForClock
			membersChanged()
		}
	}
}

// UndoClockJump takes the cluster's time back once a clock that had jumped ahead is corrected.
func (l *Leader) UndoClockJump() {
	if !l.Clock.Read().JumpUndone() {
		return
	}
	before, err := l.SetClock(l.ctx)
	if err != nil {
		l.logger.Debug("the cluster's time is set back later", "error", err)
		return
	}
	l.logger.Warn("the clock is corrected, and the cluster's time with it", "from", before.Time.UTC(), "by", -before.Ahead)
}

// TimeAhead returns how far the cluster's time is ahead of the leader's wall clock; negative if it is behind. It
// returns 0 if the two agree, or if the wall clock is contested.
func (l *Leader) TimeAhead() time.Duration {
	if now := l.Clock.Read(); now.Uncontested && now.Ahead.Abs() > ClockTolerance {
		return now.Ahead
	}
	return 0
}

// SetClock makes the leader's clock the cluster's time, and returns the reading from before.
func (l *Leader) SetClock(ctx context.Context) (ClockReading, error) {
	return l.Clock.Accept(func() error {
		_, err := l.Propose(ctx, new(fsm.SetClock), fsm.RequestInfo{})
		return err
	})
}
