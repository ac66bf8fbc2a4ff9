package admin

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// AcceptClock makes the leader's clock the cluster's time. It returns that time, and how far it
// has moved. The error is client.ErrConflict when most NameNodes do not confirm that clock.
func (c *Client) AcceptClock(ctx context.Context) (now time.Time, moved time.Duration, err error) {
	var reply protocol.AcceptClockReply
	err = c.call(ctx, protocol.AcceptClock, leader.Request{Out: &reply})
	return reply.Time, time.Duration(reply.MovedSeconds * float64(time.Second)), err
}
