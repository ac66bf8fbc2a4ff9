package nodes

import (
	"context"
	"fmt"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// A server is a 'dfs server' process. It runs a DataNode and the gateways, and also a NameNode while it is a member
// of the Raft group. The leader decides which servers are members (see leader.Votes). Servers poll it for that plan,
// and a server that finds itself invited starts its NameNode and asks to join.

// serverPlan returns the plan that servers poll for, or nil if this NameNode does not lead.
func (m *Members) serverPlan() *protocol.ServerPlan {
	l := m.Leading()
	if l == nil {
		return nil
	}
	wanted, invited := l.Votes.Plan()
	plan := &protocol.ServerPlan{Voters: wanted, Invited: dfs.NodeID(invited)}
	for _, name := range l.Votes.Readmitted() {
		plan.Readmitted = append(plan.Readmitted, dfs.NodeID(name))
	}
	term := m.Raft.Term()
	m.State.Read(func(s *fsm.State) {
		for _, record := range s.Members() {
			if record.Replaced {
				plan.Replaced = append(plan.Replaced, record.ID)
			}
		}
		// A server fetches the cluster's settings again whenever this token changes. The revision alone could repeat
		// with other values after a restore or a rollback. With the generation and the term, every restore and every
		// election changes the token too.
		_, revision := s.Config()
		plan.Config = fmt.Sprintf("%d.%d.%d", s.Generation(), term, revision)
	})
	return plan
}

// mayBeServer tells whether the caller has authenticated with the cluster's secret, as servers do, rather than with
// a key. An operator's command can use the secret too. joinCluster tells the two apart by JoinRequest.Limit, which a
// server always sets and 'dfs admin join' never does.
func mayBeServer(c *api.Request) bool { return c.Peer.Role == dfs.RoleOperator }

// joinServer adds the NameNode of a server to the Raft group, if the leader has invited that server. The caller
// holds Resizing.
func (m *Members) joinServer(ctx context.Context, l *leader.Leader, command fsm.SeatMember) error {
	members, err := m.Raft.Members()
	if err != nil {
		return err
	}
	if hasMember(members, command.ID) {
		return m.join(ctx, l, command) // it is a retry
	}
	if !l.Votes.Invites(string(command.ID), len(members)) {
		return dfs.Errorf(dfs.Conflict, "%s is not added, as the leader has not invited its server", command.ID)
	}
	err = m.join(ctx, l, command)
	if err != nil {
		l.Votes.Refused(string(command.ID), err)
	}
	return err
}
