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
		return m.Raft.CheckSeat(ctx, command.ID, command.Instance, cluster.Incarnation(command.Incarnation), command.RaftAddr)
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
