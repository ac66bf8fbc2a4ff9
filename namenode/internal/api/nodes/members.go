package nodes

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

// Group is the Raft group and how it is changed: a *cluster.Group.
type Group interface {
	Members() ([]cluster.Member, error)
	MemberInfos(ctx context.Context) ([]cluster.MemberInfo, error)
	Term() uint64
	Probe(ctx context.Context, raftAddr string) (cluster.PeerInfo, error)
	CheckSeat(ctx context.Context, id dfs.NodeID, instance string, incarnation cluster.Incarnation, raftAddr string) error
	TakeSeat(ctx context.Context, id dfs.NodeID, instance string, incarnation cluster.Incarnation, raftAddr string) error
	Join(ctx context.Context, id dfs.NodeID, raftAddr string) error
	UpdateAddress(ctx context.Context, id dfs.NodeID, raftAddr string) error
	Remove(ctx context.Context, id dfs.NodeID) error
	Transfer(ctx context.Context, to dfs.NodeID) error
}

// MembersConfig is what the handlers need.
type MembersConfig struct {
	ID        dfs.NodeID // of this NameNode
	Starts    uint64     // of it, this one included
	ClusterID func() dfs.ClusterID
	Group     Group
	State     *member.Proposer
	Leading   func() *MembersLeadership      // nil while another NameNode leads
	Leader    func() (protocol.Target, bool) // as far as it is known
	URLOf     func(dfs.NodeID) string        // base URL of a member, "" when it is not known
	LockedOut func(dfs.NodeID) bool          // the DataNode of that ID is
	Dialer    leader.Dialer
	Logger    hclog.Logger

	// Lacks tells whether the log is of a generation and does not have an entry. It may be nil.
	Lacks func(generation uint64, entry cluster.EntryID) bool

	// CheckJoiner refuses a NameNode that must not get the state. It may be nil.
	CheckJoiner func(context.Context, protocol.Target) error

	// MoveDataNode takes an operator's word for where a DataNode is.
	MoveDataNode func(context.Context, *protocol.ReaddressRequest) error
}

// MembersLeadership is what a leader knows of the other NameNodes, from its election to its loss.
type MembersLeadership struct {
	Contacts *leader.NameNodeContacts
	Upgrade  *leader.Upgrade
	Votes    *leader.Votes // may be nil
}

// Members answers the calls of NameNodes, and those about them.
type Members struct {
	MembersConfig
	resizing iolock.Mutex // held by a join and by a removal
}

// NewMembers returns Members.
func NewMembers(config MembersConfig) *Members { return &Members{MembersConfig: config} }

// Endpoints says which calls are answered here. No call may come before New.
func (m *Members) Endpoints() []api.Endpoint {
	return []api.Endpoint{
		{Route: protocol.GetLeader, Serve: m.getLeader},
		{Route: protocol.Announce, Serve: m.announce},
		{Route: protocol.JoinCluster, Serve: m.joinCluster},
		{Route: protocol.RemoveMember, Serve: m.removeMember},
		{Route: protocol.TransferLead, Serve: m.transferLead},
		{Route: protocol.Readdress, Serve: m.readdress},
		{Route: protocol.GetUpgrade, Serve: m.getUpgrade},
		{Route: protocol.Finalize, Serve: m.finalize},
	}
}

func (m *Members) getLeader(*api.Call) (api.Reply, error) {
	members, err := m.List()
	if err != nil {
		return api.Reply{}, err
	}
	answer := protocol.LeaderReply{ClusterID: m.ClusterID(), Term: m.Group.Term(), NodeID: m.ID, Members: members}
	m.State.Read(func(s *fsm.State) {
		answer.Generation, answer.AppliedIndex = s.Generation(), s.AppliedIndex()
		answer.EncryptionRequired = s.RequiresEncryption()
	})
	if target, ok := m.Leader(); ok {
		answer.Leader = &target
	}
	answer.ForServers = m.serverPlan()
	return api.OK(answer), nil
}

// List returns the members by ID, with what the leader knows of them if this NameNode leads.
func (m *Members) List() ([]protocol.Member, error) {
	members, err := m.Group.Members()
	list := []protocol.Member{}
	for _, known := range members {
		member := protocol.Member{ID: known.ID, URL: m.URLOf(known.ID), RaftAddr: known.RaftAddr, Role: roleOf(known)}
		switch l := m.Leading(); {
		case l == nil:
		case member.ID == m.ID:
			member.Incarnation, member.Version = m.Starts, dfs.Version
		default:
			l.Contacts.Show(&member)
		}
		list = append(list, member)
	}
	slices.SortFunc(list, func(a, b protocol.Member) int { return strings.Compare(string(a.ID), string(b.ID)) })
	return list, err
}

func roleOf(m cluster.Member) string {
	switch {
	case m.Leader:
		return protocol.RoleLeader
	case m.Voter:
		return protocol.RoleVoter
	}
	return protocol.RoleNonvoter
}

// find returns a member of the group, and whether there is one with that ID.
func (m *Members) find(id dfs.NodeID) (cluster.Member, bool, error) {
	members, err := m.Group.Members()
	if err != nil {
		return cluster.Member{}, false, err
	}
	i := slices.IndexFunc(members, func(m cluster.Member) bool { return m.ID == id })
	if i < 0 {
		return cluster.Member{}, false, nil
	}
	return members[i], true, nil
}
