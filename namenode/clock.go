package namenode

import (
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/calls"
	"github.com/dfs-go/dfs-go/namenode/internal/clustertime"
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

// compareClocks calls look, which dials the other NameNodes, and takes their clocks as a vote on this one.
func (l *leadership) compareClocks(look func()) {
	l.clock.Compare(func() clustertime.Vote {
		look()
		switch {
		case l.members.Contacts.OnlyVoter():
			return clustertime.Alone
		case l.members.Contacts.ClockConfirmed():
			return clustertime.Confirmed
		}
		return clustertime.Unconfirmed
	})
}

// timeAhead returns how far the cluster's time is from a clock that nobody contests, or 0 if they agree.
func (l *leadership) timeAhead() time.Duration {
	if now := l.clock.Read(); now.Uncontested && !now.Trusted() {
		return now.Ahead
	}
	return 0
}

// checkTime refuses a command that needs a better time than the leader has.
func (n *NameNode) checkTime(command fsm.Command) error {
	clock := n.clock.Load()
	if clock == nil {
		return nil
	}
	now := clock.Read()
	if now.Trusted() {
		return nil
	}
	if _, byAge := command.(*fsm.ExpireTemporary); byAge {
		return dfs.Errorf(dfs.Unavailable, "nothing expires while the cluster's time is not confirmed")
	}
	endsEarly := false
	if now.Ahead < -clustertime.Tolerance {
		n.machine.Read(func(s *fsm.State) { endsEarly = s.MayRetainByDefault(command) })
	}
	if endsEarly {
		return dfs.Errorf(dfs.Unavailable, "the bucket's default retention could end early, because the cluster's time may be behind; 'dfs status' says what to do")
	}
	return nil
}

// acceptClock makes the leader's clock the cluster's time.
func (n *NameNode) acceptClock(c *calls.Call) (calls.Reply, error) {
	if c.ContentLength != 0 {
		if err := c.Decode(&protocol.Empty{}); err != nil {
			return calls.Reply{}, err
		}
	}
	l := n.lead.Load()
	if l == nil {
		return calls.Reply{}, calls.NotLeader()
	}
	command := new(fsm.SetClock)
	tooOld := n.proposals.Permitted(command)
	if tooOld != nil && l.clock.Read().Ahead > clustertime.Tolerance {
		return calls.Reply{}, tooOld
	}
	before, err := l.clock.Accept(func() error {
		if tooOld != nil { // going forward needs no command: the state follows the stamps
			return nil
		}
		_, err := n.proposals.Propose(c.Context(), command, fsm.Asked{})
		return err
	})
	if err != nil {
		return calls.Reply{}, err
	}
	reply := protocol.AcceptClockReply{Time: before.Time.UTC()}
	if !before.Trusted() {
		reply = protocol.AcceptClockReply{Time: before.Time.Add(-before.Ahead).UTC(), MovedSeconds: -before.Ahead.Seconds()}
		n.logger.Warn("the operator has set the cluster's time", "from", before.Time.UTC(), "to", reply.Time)
	}
	return calls.OK(reply), nil
}
