package admin

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Client looks after one cluster. It is safe for concurrent use.
type Client struct{ session *clientcore.Session }

// New makes a Client that works through c, for as long as c is not closed.
func New(c *client.Client) *Client { return &Client{clientcore.Of(c).Session} }

// call makes one metadata call, whose errors are those of package client.
func (c *Client) call(ctx context.Context, route protocol.Route, request leader.Request) error {
	return c.session.Result(c.session.Call(ctx, route, request))
}
