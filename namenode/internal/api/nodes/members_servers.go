package nodes

import (
	"context"
	"fmt"
	"slices"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// serverPlan returns what this NameNode has to tell the servers; nil unless it leads.
func (m *Members) serverPlan() *protocol.ServerPlan {
	l := m.Leading()
	if l == nil || l.Votes == nil {
		return nil
	}
	wanted, invited := l.Votes.Plan()
	plan := &protocol.ServerPlan{Voters: wanted, Invited: dfs.NodeID(invited)}
	for _, name := range l.Votes.Readmitted() {
		plan.Readmitted = append(plan.Readmitted, dfs.NodeID(name))
	}
	term := m.Group.Term()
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
func mayBeServer(c *api.Call) bool { return c.Peer.Role == dfs.RoleOperator }

// joinServer lets in the NameNode of the server that is invited. It is called with resizing held.
func (m *Members) joinServer(ctx context.Context, l *MembersLeadership, command fsm.SeatMember) error {
	members, err := m.Group.Members()
	if err != nil {
		return err
	}
	if slices.ContainsFunc(members, func(m cluster.Member) bool { return m.ID == command.ID }) {
		return m.join(ctx, l, command) // it is a retry
	}
	if l.Votes == nil || !l.Votes.Invites(string(command.ID), len(members)) {
		return dfs.Errorf(dfs.Conflict, "%s is not added, as the leader has not invited its server", command.ID)
	}
	err = m.join(ctx, l, command)
	if err != nil {
		l.Votes.Refused(string(command.ID), err)
	}
	return err
}

// Replace removes a member whose vote the leader has moved. It refuses if the group is no longer
// the one from which that was decided.
func (m *Members) Replace(ctx context.Context, id string, decidedFrom []health.NameNode) error {
	m.resizing.Lock()
	defer m.resizing.Unlock()
	members, err := m.List()
	if err != nil {
		return err
	}
	same := func(now protocol.Member, then health.NameNode) bool {
		return string(now.ID) == then.ID && now.Role == then.Role
	}
	if !slices.EqualFunc(members, decidedFrom, same) {
		return dfs.Errorf(dfs.Conflict, "the Raft group has changed meanwhile")
	}
	if err := m.Group.Remove(ctx, dfs.NodeID(id)); err != nil {
		return err
	}
	return m.recordReplaced(ctx, dfs.NodeID(id))
}

// FinishRemovals records the removal of those of these NameNodes that the state lists and Raft does
// not. A leader that fails in the middle of a join or a removal leaves such a record.
func (m *Members) FinishRemovals(ctx context.Context, ids []string) error {
	m.resizing.Lock()
	defer m.resizing.Unlock()
	for _, id := range ids {
		var record fsm.Member
		var recorded bool
		m.State.Read(func(s *fsm.State) { record, recorded = s.Member(dfs.NodeID(id)) })
		if !recorded || record.Removed {
			continue
		}
		if err := m.State.ReadIndex(ctx); err != nil {
			return err
		}
		_, listed, err := m.find(record.ID)
		if err == nil && !listed {
			err = m.recordReplaced(ctx, record.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *Members) recordReplaced(ctx context.Context, id dfs.NodeID) error {
	_, err := m.State.Propose(ctx, &fsm.RemoveMember{ID: id, Replaced: new(struct{})}, fsm.Asked{})
	return err
}
