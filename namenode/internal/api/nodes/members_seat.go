package nodes

import (
	"context"

	"github.com/dfs-go/dfs-go/cluster"
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// checkSeat refuses a process that may not act as the member that it claims to be, such as a copy or an old process.
// (The process that may is said to hold the member's seat.) dfs.Conflict makes the process exit. So before returning
// it, the leader confirms that it still leads and that its state is current, and checks again.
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
