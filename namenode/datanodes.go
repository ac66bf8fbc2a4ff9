package namenode

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/namespace"
)

// dataNodeClient sends the requests of the leader and of the handlers to DataNodes.
type dataNodeClient struct {
	ctx   context.Context // ends with the NameNode
	peers *peer.Client
	guard *api.Guard // mints the access tokens with which one DataNode reads from another
}

const statTimeout = 5 * time.Second // for one DataNode to answer for up to MaxChunksPerReport chunks

// Stat asks a DataNode which of at most MaxChunksPerReport chunks it holds.
func (d *dataNodeClient) Stat(node fsm.Node, ids []dfs.ChunkID) (namespace.Holding, error) {
	ctx, cancel := context.WithTimeout(d.ctx, statTimeout)
	defer cancel()
	return d.askHolding(ctx, node, protocol.StatChunksRequest{IDs: ids})
}

// Await asks a DataNode whether it holds a chunk that may still be on its way.
func (d *dataNodeClient) Await(ctx context.Context, node fsm.Node, id dfs.ChunkID) (namespace.Holding, error) {
	return d.askHolding(ctx, node, protocol.StatChunksRequest{IDs: []dfs.ChunkID{id}, Await: true})
}

func (d *dataNodeClient) askHolding(ctx context.Context, node fsm.Node, request protocol.StatChunksRequest) (namespace.Holding, error) {
	var response protocol.StatChunksReply
	call := peer.Request{Route: protocol.StatChunks, To: protocol.Target{ID: node.ID, URL: node.URL}}
	if err := d.peers.Ask(ctx, call, request, &response); err != nil {
		return nil, err
	}
	held := make(namespace.Holding, len(response.Chunks))
	for _, info := range response.Chunks {
		held[info.ID] = info
	}
	return held, nil
}

const assembleTimeout = time.Minute // for one DataNode to put a chunk together

// Assemble has a DataNode build a new chunk from ranges of others. It is part of leader.DataNodeClient.
func (d *dataNodeClient) Assemble(ctx context.Context, node protocol.Target, request protocol.AssembleRequest) (info protocol.ChunkInfo, err error) {
	ctx, cancel := context.WithTimeout(ctx, assembleTimeout)
	defer cancel()
	// Add the access tokens with which the DataNode reads the ranges, to a copy that the caller does not see.
	request.Ranges = slices.Clone(request.Ranges)
	for i, c := range request.Ranges {
		request.Ranges[i].Locations = d.guard.Mint().Decoders(c.Locations, c.ID)
	}
	err = d.peers.Ask(ctx, peer.Request{Route: protocol.Assemble, To: node}, request, &info)
	return info, err
}

const contentTimeout = 10 * time.Second // for one DataNode to read a chunk, or a batch of small ones

// Contents has a DataNode read chunks and describe their content. It is part of namespace.DataNodeClient.
func (d *dataNodeClient) Contents(ctx context.Context, node fsm.Node, request protocol.ContentRequest) (reply protocol.ContentReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, contentTimeout)
	defer cancel()
	err = d.peers.Ask(ctx, peer.Request{Route: protocol.ChunkContents, To: protocol.Target{ID: node.ID, URL: node.URL}}, request, &reply)
	return reply, err
}

// Examine is Contents for the leader, which may also ask about a whole stripe. It is part of leader.DataNodeClient.
func (d *dataNodeClient) Examine(ctx context.Context, node protocol.Target, request protocol.ContentRequest) (reply protocol.ContentReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, assembleTimeout)
	defer cancel()
	expected := len(request.IDs)
	if stripe := request.Stripe; stripe != nil {
		expected = len(stripe.Shards) - stripe.Data // the response describes the parity shards
		// Send a copy of the stripe, with the access tokens for reading its shards.
		request.Stripe = &protocol.Stripe{Data: stripe.Data}
		for _, shard := range stripe.Shards {
			scope := accesstoken.Scope{Operation: accesstoken.Read, Chunk: shard.ID}
			shard.Holders = d.guard.Mint().Targets(slices.Clone(shard.Holders), scope)
			request.Stripe.Shards = append(request.Stripe.Shards, shard)
		}
	}
	err = d.peers.Ask(ctx, peer.Request{Route: protocol.ChunkContents, To: node}, request, &reply)
	if err == nil && len(reply.Chunks) != expected {
		err = dfs.Errorf(dfs.Internal, "DataNode %s has described %d chunks, not %d", node.ID, len(reply.Chunks), expected)
	}
	return reply, err
}
