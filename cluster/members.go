package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/internal/raftdir"
	"github.com/dfs-go/dfs-go/cluster/internal/raftport"
	"github.com/dfs-go/dfs-go/cluster/internal/seat"
	"github.com/dfs-go/dfs-go/cluster/member"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	changeTimeout   = 5 * time.Second // for raft to begin a change
	hangUpTimeout   = time.Second     // of awaitHangUp; ample, as raft notices a closed connection at its next send
	addressInterval = time.Second     // between a leader's looks at its own address
)

// membershipChanges owns the right to change the Raft configuration: one change
// at a time, on a leader that has just confirmed that it leads.
type membershipChanges struct {
	state       *raftState
	leader      *leadership
	reads       *readIndex
	identity    *identity
	space       *succession // for CheckSpace
	eligibility *eligibilityWatch
	raft        *raft.Raft
	port        *raftport.Port
	transport   *raftport.Transport
	dir         *raftdir.Dir
	machine     *stateMachine
	logger      hclog.Logger
	level       func() uint64         // Config.Level
	version     string                // Config.Version
	holdsBack   func(dfs.NodeID) bool // Config.HoldsBack

	changes chan struct{} // one token, held for the length of a change
}

// Join makes a node a member, at first without a vote; it gets one when it is
// fit. Only the leader can. The node must run, be reachable at raftAddr
// from here and belong to no other cluster. Joining a member again at its
// address is no error.
func (m *membershipChanges) Join(ctx context.Context, id dfs.NodeID, raftAddr string) error {
	if err := member.Check(id, raftAddr); err != nil {
		return err
	}
	return m.change(ctx, func(c membership) (startChange, error) {
		if s, ok := c.find(raft.ServerID(id)); ok {
			if string(s.Address) == raftAddr {
				return nil, nil // a member already: nothing to do
			}
			return nil, dfs.Errorf(dfs.Conflict, "%s is a member already, at %s: remove it first, or give the new node an ID of its own", id, s.Address)
		}
		if err := c.checkAddressFree(id, raftAddr); err != nil {
			return nil, err
		}
		info, err := m.checkReachable(ctx, id, raftAddr)
		if err != nil {
			return nil, err
		}
		if level := max(1, m.level()); !info.Levels.Contain(level) {
			return nil, dfs.Errorf(dfs.Conflict, "%s", raftport.TooOld(info, level, m.version))
		}
		return func() raft.Future {
			// With a vote at once, it would raise the quorum before it can help to reach it.
			return m.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(raftAddr), c.index, changeTimeout)
		}, nil
	})
}

// UpdateAddress tells the group that a member has moved. Only the leader can. The
// process at the new address must be the one that may act as the member, as for
// CheckSeat.
func (m *membershipChanges) UpdateAddress(ctx context.Context, id dfs.NodeID, raftAddr string) error {
	if err := member.Check(id, raftAddr); err != nil {
		return err
	}
	return m.change(ctx, func(c membership) (startChange, error) {
		s, ok := c.find(raft.ServerID(id))
		if !ok {
			return nil, dfs.Errorf(dfs.NotFound, "%s is not a member of the Raft group", id)
		}
		if string(s.Address) == raftAddr {
			return nil, nil // it has not moved
		}
		if err := c.checkAddressFree(id, raftAddr); err != nil {
			return nil, err
		}
		info, err := m.checkReachable(ctx, id, raftAddr)
		if err != nil {
			return nil, err
		}
		if err := m.identity.admit(ctx, seat.Claim{Info: info}, raftAddr); err != nil {
			return nil, err
		}
		m.awaitHangUp(ctx, s.ID)
		if s.Suffrage == raft.Voter { // adding an existing member again changes its address
			return func() raft.Future { return m.raft.AddVoter(s.ID, raft.ServerAddress(raftAddr), c.index, changeTimeout) }, nil
		}
		return func() raft.Future {
			return m.raft.AddNonvoter(s.ID, raft.ServerAddress(raftAddr), c.index, changeTimeout)
		}, nil
	})
}

// awaitHangUp waits, for at most hangUpTimeout, until raft has closed its pipeline to the process that has lost the
// seat of id. This avoids a data race in raft v1.7.3: when a pipeline breaks, raft reads the member's address without
// a lock, so the address must not be changed at that moment.
func (m *membershipChanges) awaitHangUp(ctx context.Context, id raft.ServerID) {
	ctx, cancel := context.WithTimeout(ctx, hangUpTimeout)
	defer cancel()
	for m.transport.HoldsOldLine(id) && dfs.Sleep(ctx, 5*time.Millisecond) == nil {
	}
}

// Remove takes a member out of the group. Only the leader can. Asked to remove
// itself, it hands the leadership over and returns dfs.NotLeader: ask the new
// leader. It refuses, with dfs.Conflict, when the voters that remain could
// not form a majority of those that can be reached now.
func (m *membershipChanges) Remove(ctx context.Context, id dfs.NodeID) error {
	err := m.change(ctx, func(c membership) (startChange, error) {
		s, ok := c.find(raft.ServerID(id))
		if !ok {
			return nil, dfs.Errorf(dfs.NotFound, "%s is not a member of the Raft group", id)
		}
		if id == m.state.id && len(m.state.otherVoters("")) == 0 {
			return nil, dfs.Errorf(dfs.Conflict, "%s is the only NameNode with a vote: without it the cluster would be gone; let another one join first", id)
		}
		if s.Suffrage == raft.Voter {
			if err := m.checkRemaining(ctx, id); err != nil {
				return nil, err
			}
		}
		if id == m.state.id {
			return nil, errRemoveSelf
		}
		return func() raft.Future { return m.raft.RemoveServer(s.ID, c.index, changeTimeout) }, nil
	})
	if !errors.Is(err, errRemoveSelf) {
		return err
	}
	if err := m.leader.Transfer(ctx, ""); err != nil { // "" is the best voter
		return err
	}
	return dfs.Errorf(dfs.NotLeader, "%s was the leader and has transferred leadership: ask the new leader to remove it", id)
}

// errRemoveSelf tells Remove that its checks have passed, and that the member is the leader itself.
var errRemoveSelf = errors.New("the leader is to be removed")

// membership is a configuration and the index of its log entry. A change passes the index to raft, which refuses
// the change if the configuration is another one by then. The index is 0 when it is not known.
type membership struct {
	servers []raft.Server
	index   uint64
}

func (c membership) find(id raft.ServerID) (raft.Server, bool) {
	i := slices.IndexFunc(c.servers, func(s raft.Server) bool { return s.ID == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return c.servers[i], true
}

// checkAddressFree returns dfs.Conflict if another member than id has the address raftAddr.
func (c membership) checkAddressFree(id dfs.NodeID, raftAddr string) error {
	for _, s := range c.servers {
		if string(s.Address) == raftAddr && s.ID != raft.ServerID(id) {
			return dfs.Errorf(dfs.Conflict, "the address %s belongs to the member %s: remove that one first", raftAddr, s.ID)
		}
	}
	return nil
}

// startChange hands a change to raft.
type startChange func() raft.Future

// change makes one change to the configuration. plan is given the present configuration, and returns the function
// that starts the change, or nil when there is nothing to do.
func (m *membershipChanges) change(ctx context.Context, plan func(membership) (startChange, error)) error {
	if !m.leader.IsLeader() {
		return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader")
	}
	select {
	case m.changes <- struct{}{}:
		defer func() { <-m.changes }()
	case <-ctx.Done():
		return leaderError(ctx.Err())
	}
	// A change that cannot be written to the log would force this leader to restart.
	if err := m.space.CheckSpace(); err != nil {
		return err
	}
	// A leader that was deposed without noticing knows an old configuration.
	if err := m.reads.ReadIndex(ctx); err != nil {
		return err
	}
	start, err := plan(membership{index: m.machine.configIndex.Load(), servers: m.state.servers()})
	if err != nil || start == nil {
		return err
	}
	err = m.leader.appendToLog(ctx, start)
	if err != nil && m.dir.Broken() { // the entry may have reached the disk before the failure
		return dfs.Errorf(dfs.UnknownOutcome, "it is not known whether the Raft group was changed, because the disk of the leader failed (%w); list its members", err)
	}
	return changeError(err)
}

// changeError says what an error of raft means for a change of the
// configuration.
func changeError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrRaftShutdown),
		errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return dfs.Errorf(dfs.UnknownOutcome, "it is not known whether the Raft group was changed (%w); list its members", err)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout):
		return leaderError(err)
	}
	if _, ok := errors.AsType[*dfs.Error](err); ok {
		return err
	}
	return dfs.Errorf(dfs.Conflict, "the Raft group was not changed (%w); list its members and try again", err)
}

// checkReachable probes raftAddr, and returns what the node there says of itself. It fails unless the node is id
// and belongs to no other cluster.
func (m *membershipChanges) checkReachable(ctx context.Context, id dfs.NodeID, raftAddr string) (member.Info, error) {
	info, err := m.port.Probe(ctx, raftAddr, id)
	switch dfs.CodeOf(err) {
	case "": // no error
		return info, nil
	case dfs.WrongCluster:
		return info, dfs.Errorf(dfs.WrongCluster, "%s belongs to another cluster: start it with a new meta-dir, and leave the one it has as it is%w", id, dfs.Private(err, ""))
	case dfs.Conflict:
		return info, dfs.Errorf(dfs.Conflict, "%s is not at %s: another NameNode responds there%w", id, raftAddr, dfs.Private(err, ""))
	}
	return info, dfs.Errorf(dfs.Unavailable, "the Raft group is not changed because %s does not respond at %s: start it first%w", id, raftAddr, dfs.Private(err, ""))
}

// checkRemaining refuses to remove id when too few of the other voters answer.
func (m *membershipChanges) checkRemaining(ctx context.Context, id dfs.NodeID) error {
	others := m.state.otherVoters(raft.ServerID(id))
	var unresponsive []string
	for i, response := range m.port.ProbeAll(ctx, others) {
		if response.Err != nil {
			unresponsive = append(unresponsive, string(others[i].ID))
		}
	}
	voters := len(others)
	if id != m.state.id {
		voters++ // this node stays, and can be reached
	}
	if reachable := voters - len(unresponsive); reachable <= voters/2 {
		return dfs.Errorf(dfs.Conflict, "%s is not removed: without it only %d of %d voters can be reached, fewer than a majority; first bring back %s", id, reachable, voters, strings.Join(unresponsive, ", "))
	}
	return nil
}

// MembersChanged returns a channel for one receiver. It has a token after a change of the members.
func (m *membershipChanges) MembersChanged() <-chan struct{} { return m.machine.configured }

// Steady calls f while this node's list of members is the latest, and no member can join, leave or move. So f can
// check something on all members and then act on the result. Only the leader can.
func (m *membershipChanges) Steady(ctx context.Context, f func() error) error {
	if !m.leader.IsLeader() {
		return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader")
	}
	select {
	case m.changes <- struct{}{}:
		defer func() { <-m.changes }()
	case <-ctx.Done():
		return leaderError(ctx.Err())
	}
	// A leader that was deposed without noticing knows an old configuration.
	if err := m.reads.ReadIndex(ctx); err != nil {
		return err
	}
	return f()
}

// correctOwnAddress records the leader's own new address in the configuration. Other members report a move to the
// leader; the leader has to do this for itself.
func (m *membershipChanges) correctOwnAddress(ctx context.Context) {
	if !m.identity.AddressSaid() {
		return // only a configured address is published, not a guessed one
	}
	reported := "" // the last error that was logged
	for {
		if m.identity.NeedsAddressUpdate() {
			err := m.UpdateAddress(ctx, m.state.id, m.identity.address)
			switch {
			case err == nil:
				m.logger.Info("the Raft group has recorded this leader's new address", "raft_addr", m.identity.address)
			case ctx.Err() == nil && err.Error() != reported:
				reported = err.Error()
				m.logger.Warn("the address of this leader could not be changed",
					"raft_addr", m.identity.address, "error", err)
			}
		}
		if dfs.Sleep(ctx, addressInterval) != nil {
			return
		}
	}
}
