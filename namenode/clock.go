package namenode

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// maxStateLag is far more than the time of a follower's state lags while the cluster is idle.
const maxStateLag = time.Hour

// stateTime is the time of the replicated state.
func (n *NameNode) stateTime() (t time.Time) {
	n.machine.Read(func(s *fsm.State) { t = s.Clock() })
	return t
}

// clusterTime is what changes are stamped with. Only a leader moves it.
func (n *NameNode) clusterTime() time.Time {
	if clock := n.clock.Load(); clock != nil {
		return clock.Read().Time
	}
	return n.stateTime()
}

// timeOfDay is the best guess at the true time, for credentials and the status. It is the wall clock,
// unless the others do not confirm that of a leader, or that of a follower is far ahead of its state.
func (n *NameNode) timeOfDay() (now time.Time, leads bool) {
	clock := n.clock.Load()
	if clock == nil {
		wall, state := n.config.Now(), n.stateTime()
		if wall.Sub(state) > maxStateLag && !n.behind() {
			return state, false
		}
		return wall, false
	}
	reading := clock.Read()
	if reading.Uncontested {
		return reading.Time.Add(-reading.Ahead), true
	}
	return reading.Time, true
}

// newClock returns the cluster's time for a new leadership.
func (n *NameNode) newClock() *leader.Clock {
	return leader.NewClock(leader.ClockConfig{
		Wall: n.config.Now, State: n.stateTime, JumpedFrom: n.meta.Current().ClockJumpedFrom,
		SaveJump: func(from time.Time) error {
			err := n.meta.SetClockJump(from)
			if err != nil {
				n.logger.Error("a jump of the clock cannot be recorded, so nothing expires", "error", err)
			} else if !from.IsZero() {
				n.logger.Warn("the clock has jumped, or this machine was off; nothing expires until 'dfs admin accept-clock'", "from", from.UTC())
			}
			return err
		},
	})
}

// compareClocks calls look, which dials the other NameNodes, and takes their clocks as a vote on this one.
func (l *leadership) compareClocks(look func()) {
	l.clock.Compare(func() (leader.ClockVote, []time.Duration) {
		look()
		switch {
		case l.members.Contacts.OnlyVoter():
			return leader.ClockAlone, nil
		case l.members.Contacts.ClockConfirmed():
			return leader.ClockConfirmed, nil
		}
		skews, allRestarted := l.members.Contacts.VoterSkews()
		if allRestarted {
			return leader.ClockRestarted, skews
		}
		return leader.ClockUnconfirmed, skews
	})
}

// watchClocks compares the clocks regularly, and at once when the members have changed.
func (l *leadership) watchClocks() error {
	ticker := time.NewTicker(l.n.config.ReachInterval / 2)
	defer ticker.Stop()
	for look := l.members.Contacts.LookAround; ; {
		l.compareClocks(look)
		l.undoJump()
		select {
		case <-l.ctx.Done():
			return l.ctx.Err()
		case <-ticker.C:
			look = l.members.Contacts.LookAround
		case <-l.n.group.MembersChanged():
			look = l.members.Contacts.DialForClock
			if tell := l.n.config.MembersChanged; tell != nil { // the channel has only one receiver
				tell()
			}
		}
	}
}

// undoJump takes the cluster's time back once a clock that had jumped ahead is corrected.
func (l *leadership) undoJump() {
	if !l.clock.Read().JumpUndone() {
		return
	}
	before, err := l.setClock(l.ctx)
	if err != nil {
		l.n.logger.Debug("the cluster's time is set back later", "error", err)
		return
	}
	l.n.logger.Warn("the clock is corrected, and the cluster's time with it", "from", before.Time.UTC(), "by", -before.Ahead)
}

// timeAhead returns how far the cluster's time is from a clock that nobody contests, or 0 if they agree.
func (l *leadership) timeAhead() time.Duration {
	if now := l.clock.Read(); now.Uncontested && now.Ahead.Abs() > leader.ClockTolerance {
		return now.Ahead
	}
	return 0
}

// checkTime refuses a command that deletes by age while the cluster's time is in doubt.
func (n *NameNode) checkTime(command fsm.Command) error {
	if _, byAge := command.(*fsm.ExpireTemporary); !byAge {
		return nil
	}
	if clock := n.clock.Load(); clock != nil && !clock.Read().Trusted() {
		return dfs.Errorf(dfs.Unavailable, "nothing expires while the cluster's time is not confirmed")
	}
	return nil
}

// setClock makes the leader's clock the cluster's time, and returns the reading from before.
func (l *leadership) setClock(ctx context.Context) (leader.ClockReading, error) {
	return l.clock.Accept(func() error {
		_, err := l.n.proposals.Propose(ctx, new(fsm.SetClock), fsm.Asked{})
		return err
	})
}

// acceptClock makes the leader's clock the cluster's time.
func (n *NameNode) acceptClock(c *api.Call) (api.Reply, error) {
	if c.ContentLength != 0 {
		if err := c.Decode(&protocol.Empty{}); err != nil {
			return api.Reply{}, err
		}
	}
	l := n.lead.Load()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	before, err := l.setClock(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	if before.Trusted() {
		return api.OK(protocol.AcceptClockReply{Time: before.Time.UTC()}), nil
	}
	from := before.Time
	if !before.JumpedFrom.IsZero() && before.Ahead <= leader.ClockTolerance { // expiry has waited at that time
		from = before.JumpedFrom
	}
	now := before.Time.Add(-before.Ahead)
	n.logger.Warn("the operator has set the cluster's time", "from", from.UTC(), "to", now.UTC())
	return api.OK(protocol.AcceptClockReply{Time: now.UTC(), MovedSeconds: now.Sub(from).Seconds()}), nil
}
