package client

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// mendChunk implements clientcore.Session.MendChunk. It offers the leader a copy of a chunk, and writes the bytes
// to the first of the DataNodes named in the response that accepts them. If the leader names none, there is nothing
// to do.
func (c *Client) mendChunk(ctx context.Context, offer protocol.ChunkInfo, stored []byte) error {
	chunk := datanodes.Chunk{ID: offer.ID, Data: stored, Sum: offer.CRC32C}
	var reply protocol.MendReply
	if err := c.session.Call(ctx, protocol.MendChunk, leader.Request{Body: offer, Out: &reply}); err != nil {
		return resultOf(err)
	}
	if len(reply.Targets) == 0 {
		return nil
	}
	failures := make(datanodes.Failures)
	for _, target := range reply.Targets {
		err := c.data.PutSigned(ctx, chunk, target)
		if err == nil || ctx.Err() != nil {
			return resultOf(err)
		}
		failures[target.ID] = err
	}
	return resultOf(dfs.Errorf(dfs.Unavailable, "no DataNode has taken chunk %s (%s)", offer.ID, failures))
}
