package nodes

import (
	"context"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// serverPlan returns what this NameNode has to tell the servers; nil unless it leads.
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
		_, revision := s.Config()
		plan.Config = fmt.Sprintf("%d.%d.%d", s.Generation(), term, revision)
	})
	return plan
}

// mayBeServer tells a server, which shows the certificate of the secret, from a program with a key.
// An operator with the secret shows the same, but the command line sends no limit.
func mayBeServer(c *api.Request) bool { return c.Peer.Role == dfs.RoleOperator }

// joinServer lets in the NameNode of the server that is invited. It is called with Resizing held.
func (m *Members) joinServer(ctx context.Context, l *leader.Leader, command fsm.SeatMember) error {
	members, err := m.Raft.Members()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == command.ID }) {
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
