package nodes

import (
	"context"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// checkSeat refuses a process that wants to act as a member and may not. Conflict
// makes it end, so only a leader that has made sure that it leads says so, with
// all that the group had decided by then.
func (m *Members) checkSeat(ctx context.Context, command *fsm.SeatMember) error {
	check := func() error {
		return m.Group.CheckSeat(ctx, command.ID, command.Instance, cluster.Incarnation(command.Incarnation), command.RaftAddr)
	}
	err := check()
	if dfs.CodeOf(err) != dfs.Conflict {
		return err
	}
	if stale := m.State.ReadIndex(ctx); stale != nil {
		return stale
	}
	return check()
}

// Set takes note of a member, unless the state says the same already. A command without
// an incarnation leaves that as it is.
func (m *Members) Set(ctx context.Context, command fsm.SeatMember) error {
	known, seated := false, command.Incarnation.Nonce != 0
	m.State.Read(func(s *fsm.State) {
		m, ok := s.Member(command.ID)
		known = ok && !m.Removed && m.Instance == command.Instance && m.URL == command.URL && m.RaftAddr == command.RaftAddr &&
			(!seated || m.Incarnation == command.Incarnation)
	})
	if known {
		return nil
	}
	var err error
	if seated {
		_, err = m.State.Propose(ctx, &command, fsm.Asked{})
	} else {
		_, err = m.State.Propose(ctx, &fsm.SetMember{ID: command.ID, Instance: command.Instance, URL: command.URL, RaftAddr: command.RaftAddr}, fsm.Asked{})
	}
	return err
}
