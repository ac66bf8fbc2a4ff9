package client

import (
	"context"
	"fmt"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

const removalPause = 500 * time.Millisecond

// removeMember takes a NameNode out of the Raft group. The leader refuses that as dfs.Conflict while the other
// voters could not go on, as when one of them restarts. So the request is repeated until the timeout has passed.
// That deadline never cancels a request in flight, because that would turn the rejection into an unknown outcome.
func (c *Client) removeMember(ctx context.Context, request protocol.MemberRequest) error {
	deadline := time.Now().Add(c.session.Timeout)
	remove := func() error {
		return c.session.Call(ctx, protocol.RemoveMember, leader.Request{Body: request})
	}
	err := remove()
	if dfs.CodeOf(err) != dfs.Conflict || c.hasOneVoter(ctx) {
		return err
	}
	c.notice(fmt.Sprintf("%s; trying for %gs, see --timeout", err, c.session.Timeout.Seconds()))
	for dfs.CodeOf(err) == dfs.Conflict && time.Now().Before(deadline) {
		if dfs.Sleep(ctx, removalPause) != nil {
			break
		}
		err = remove()
	}
	return err
}

// hasOneVoter tells whether it is known that there is no other voter to wait for.
func (c *Client) hasOneVoter(ctx context.Context) bool {
	var group protocol.LeaderReply
	if err := c.session.Call(ctx, protocol.GetLeader, leader.Request{Out: &group}); err != nil {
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
