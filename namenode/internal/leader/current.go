package leader

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// maxStateLag is how far a follower's wall clock may be ahead of the time of its state before the wall clock counts
// as wrong. The state's time lags while the cluster is idle, but by far less than this.
const maxStateLag = time.Hour

// Current knows whether this NameNode leads, and holds its Leader while it does. It lasts as long as the
// NameNode, and is safe for concurrent use.
type Current struct {
	// Surveys is a semaphore with one slot. A request must hold it to scan all chunks.
	Surveys chan struct{}
	// DeletedReplicas and CompactedBytes are totals of all terms, for the metrics.
	DeletedReplicas, CompactedBytes atomic.Int64

	self   *member.Self
	leader atomic.Pointer[Leader]
	clock  atomic.Pointer[Clock] // the clock of the Leader; BeginTerm sets it before Publish sets leader
}

// NewCurrent returns the Current of a NameNode that does not lead yet.
func NewCurrent(self *member.Self) *Current {
	return &Current{self: self, Surveys: make(chan struct{}, 1)}
}

// Leading returns the Leader, or nil while another NameNode leads.
func (c *Current) Leading() *Leader { return c.leader.Load() }

// Leads tells whether this NameNode serves as the leader.
func (c *Current) Leads() bool { return c.Leading() != nil }

// BeginTerm has the clock of a new Leader date all proposals. It compares that clock with the others
// first: the cluster may have been off for days.
func (c *Current) BeginTerm(l *Leader) {
	l.compareClocks(l.NameNodes.DialForClock)
	c.clock.Store(l.Clock)
}

// Publish hands the Leader to the handlers. Its tasks must be prepared.
func (c *Current) Publish(l *Leader) { c.leader.Store(l) }

// EndTerm undoes Publish and BeginTerm.
func (c *Current) EndTerm() {
	c.leader.Store(nil)
	c.clock.Store(nil)
}

// HoldsBack tells whether the NameNode of a server has to wait for its vote; see Votes.HoldsBack. It returns true
// unless this NameNode leads.
func (c *Current) HoldsBack(id dfs.NodeID) bool {
	l := c.Leading()
	return l == nil || l.Votes.HoldsBack(string(id))
}

// ClusterTime returns the time that changes are stamped with. On a follower, that is the time of the state.
func (c *Current) ClusterTime() time.Time {
	if clock := c.clock.Load(); clock != nil {
		return clock.Read().Time
	}
	return c.self.StateTime()
}

// TimeOfDay returns the best guess at the true time, for credentials and the status. That is the wall clock, with
// two exceptions. A leader whose clock the others do not confirm uses the cluster's time. A follower that is up to
// date, and whose clock is far ahead of its state, uses the state's time.
func (c *Current) TimeOfDay() (now time.Time, leads bool) {
	clock := c.clock.Load()
	if clock == nil {
		wall, state := c.self.WallClock(), c.self.StateTime()
		if wall.Sub(state) > maxStateLag && !c.self.Behind() {
			return state, false
		}
		return wall, false
	}
	reading := clock.Read()
	if reading.Uncontested {
		wall := reading.Time.Add(-reading.Ahead)
		return wall, true
	}
	return reading.Time, true
}

// MakeWay ends the unresponsive exclusive sessions whose leases would refuse a command, if this NameNode leads.
func (c *Current) MakeWay(command fsm.Command, request fsm.RequestInfo) {
	if l := c.Leading(); l != nil {
		l.MakeWay(command, request)
	}
}

// CheckCommand refuses a command that must not enter the log now. Once a member's log has proved that most NameNodes
// were rolled back, user data cannot be changed: the recovery continues from that member's log, and would lose every
// change that this leader acknowledges. See also checkTime.
func (c *Current) CheckCommand(command fsm.Command) error {
	conflicts := c.self.Conflicts() // the members whose logs prove a rollback
	refused := false
	if len(conflicts) > 0 {
		c.self.Machine.Read(func(s *fsm.State) { refused = s.ChangesUserData(command) })
	}
	if refused {
		return member.Final{Err: dfs.Errorf(dfs.Unavailable,
			"the cluster is read-only: most NameNodes were rolled back, as the log of %s proves, and the recovery would lose this change; follow 'dfs status'", conflicts[0])}
	}
	return c.checkTime(command)
}

// checkTime refuses a command that deletes by age while the cluster's time is in doubt.
func (c *Current) checkTime(command fsm.Command) error {
	if _, byAge := command.(*fsm.ExpireTemporary); !byAge {
		return nil
	}
	if clock := c.clock.Load(); clock != nil && !clock.Read().Trusted() {
		return dfs.Errorf(dfs.Unavailable, "nothing expires while the cluster's time is not confirmed")
	}
	return nil
}

// Recall asks mounts to return the delegations with these tokens, and waits until they have ended.
func (c *Current) Recall(ctx context.Context, tokens []uint64) error {
	l := c.Leading()
	if l == nil {
		return notLeader()
	}
	return l.Delegations.Recall(ctx, tokens)
}
