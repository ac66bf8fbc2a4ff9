package admin

import (
	"context"
	"net/url"
	"strings"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// UnreadableWithout counts the chunks that are readable now, and would become unreadable if the DataNodes listed in
// stopping were stopped. The DataNodes listed in down count as down already, even if the leader has not noticed yet.
func (c *Client) UnreadableWithout(ctx context.Context, stopping, down []string) (int64, error) {
	query := url.Values{protocol.QueryNodes: {strings.Join(stopping, ",")}}
	if len(down) > 0 {
		query.Set(protocol.QueryDown, strings.Join(down, ","))
	}
	var reply protocol.StopCheckReply
	err := c.call(ctx, protocol.CheckStop, leader.Request{Query: query, Out: &reply})
	return reply.Unreadable, err
}
