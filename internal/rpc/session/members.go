package session

import (
	"context"
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const removalPause = 500 * time.Millisecond

// RemoveMember takes a NameNode out of the Raft group. The leader refuses that as dfs.Conflict while the other
// voters could not go on, as when one of them restarts. So the call is repeated until Timeout has passed.
// That deadline cuts no call short, which would turn the refusal into an unknown outcome.
func (s *Session) RemoveMember(ctx context.Context, id dfs.NodeID) error {
	deadline := time.Now().Add(s.Timeout)
	remove := func() error {
		return s.Call(ctx, protocol.RemoveMember, leader.Call{Body: protocol.MemberRequest{ID: id}})
	}
	err := remove()
	if dfs.CodeOf(err) != dfs.Conflict || s.hasOneVoter(ctx) {
		return err
	}
	s.Notice(fmt.Sprintf("%s; trying for %gs, see --timeout", err, s.Timeout.Seconds()))
	for dfs.CodeOf(err) == dfs.Conflict && time.Now().Before(deadline) {
		if dfs.Sleep(ctx, removalPause) != nil {
			break
		}
		err = remove()
	}
	return err
}

// hasOneVoter tells whether it is known that there is no other voter to wait for.
func (s *Session) hasOneVoter(ctx context.Context) bool {
	var group protocol.LeaderReply
	if err := s.Call(ctx, protocol.GetLeader, leader.Call{Out: &group}); err != nil {
		return false
	}
	voters := 0
	for _, member := range group.Members {
		if member.Role != protocol.RoleNonvoter {
			voters++
		}
	}
	return voters == 1
}
