package member

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// RecordMember records a member in the replicated state, unless the state says the same already. A command
// without an incarnation keeps the recorded incarnation.
func (n *Self) RecordMember(ctx context.Context, command fsm.SeatMember) error {
	hasIncarnation := command.Incarnation.Nonce != 0
	var m fsm.Member
	var recorded bool
	n.State.Read(func(s *fsm.State) { m, recorded = s.Member(command.ID) })
	sameAddresses := m.URL == command.URL && m.RaftAddr == command.RaftAddr
	sameIncarnation := !hasIncarnation || m.Incarnation == command.Incarnation
	unchanged := sameAddresses && sameIncarnation && m.Instance == command.Instance
	if recorded && !m.Removed && unchanged {
		return nil
	}
	var change fsm.Command = &command
	if !hasIncarnation {
		change = &fsm.SetMember{ID: command.ID, Instance: command.Instance, URL: command.URL, RaftAddr: command.RaftAddr}
	}
	_, err := n.State.Propose(ctx, change, fsm.RequestInfo{})
	return err
}

// Replace removes a member whose vote the leader has moved to another NameNode. It refuses if the members or their
// roles differ from decidedFrom, the group on which that decision was based.
func (n *Self) Replace(ctx context.Context, id string, decidedFrom []health.NameNode) error {
	n.Resizing.Lock()
	defer n.Resizing.Unlock()
	members, err := n.ListMembers()
	if err != nil {
		return err
	}
	same := func(now protocol.Member, then health.NameNode) bool {
		return string(now.ID) == then.ID && now.Role == then.Role
	}
	if !slices.EqualFunc(members, decidedFrom, same) {
		return dfs.Errorf(dfs.Conflict, "the Raft group has changed meanwhile")
	}
	if err := n.Raft.Remove(ctx, dfs.NodeID(id)); err != nil {
		return err
	}
	return n.recordReplaced(ctx, dfs.NodeID(id))
}

// FinishRemovals records the removal of each given NameNode that the state lists as a member and Raft does not. A
// leader that fails in the middle of a join or a removal leaves such a record.
func (n *Self) FinishRemovals(ctx context.Context, ids []string) error {
	n.Resizing.Lock()
	defer n.Resizing.Unlock()
	for _, id := range ids {
		var record fsm.Member
		var recorded bool
		n.State.Read(func(s *fsm.State) { record, recorded = s.Member(dfs.NodeID(id)) })
		if !recorded || record.Removed {
			continue
		}
		if err := n.State.ReadIndex(ctx); err != nil { // a deposed leader may have an old list of members
			return err
		}
		_, listed, err := n.FindMember(record.ID)
		if err == nil && !listed {
			err = n.recordReplaced(ctx, record.ID)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recordReplaced records that the leader, not an operator, has removed a member. The non-nil Replaced says so.
func (n *Self) recordReplaced(ctx context.Context, id dfs.NodeID) error {
	_, err := n.State.Propose(ctx, &fsm.RemoveMember{ID: id, Replaced: new(struct{})}, fsm.RequestInfo{})
	return err
}

// WasRemoved tells whether the state knows a NameNode as a former member.
func (n *Self) WasRemoved(id string) (removed bool) {
	n.Machine.Read(func(s *fsm.State) {
		record, _ := s.Member(dfs.NodeID(id))
		removed = record.Removed
	})
	return removed
}

// Steady calls do while no member can join, leave or change its address. It fails unless this NameNode leads.
func (n *Self) Steady(ctx context.Context, do func() error) error { return n.Raft.Steady(ctx, do) }

// HandOver transfers the leadership to the given voter, which must be eligible. With an empty ID it tries every
// voter, eligible or not.
func (n *Self) HandOver(ctx context.Context, to dfs.NodeID) error {
	now := time.Now()
	n.handedOver.Store(&now)
	if to == "" {
		return n.Raft.Yield(ctx)
	}
	return n.Raft.Transfer(ctx, to)
}

// HandedOver returns when HandOver was last tried, in any term.
func (n *Self) HandedOver() time.Time {
	if last := n.handedOver.Load(); last != nil {
		return *last
	}
	return time.Time{}
}
