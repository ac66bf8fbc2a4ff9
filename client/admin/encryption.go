package admin

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// RequireEncryption has the cluster refuse directories that are not encrypted at rest, for good.
// Errors: client.ErrConflict while a directory is plain or a node does not report.
func (c *Client) RequireEncryption(ctx context.Context) error {
	return c.call(ctx, protocol.RequireEncryption, leader.Request{Body: protocol.Empty{}})
}
