package namenode

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/ticket"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/internal/api/namespace"
)

const statTimeout = 5 * time.Second // for one DataNode to answer for up to MaxChunksPerReport chunks

// statChunks asks a DataNode which of at most MaxChunksPerReport chunks it holds.
func (n *NameNode) statChunks(node fsm.Node, ids []dfs.ChunkID) (namespace.Holding, error) {
	ctx, cancel := context.WithTimeout(n.ctx, statTimeout)
	defer cancel()
	return n.askHolding(ctx, node, protocol.StatChunksRequest{IDs: ids})
}

// awaitChunk asks a DataNode whether it holds a chunk that may still be on its way.
func (n *NameNode) awaitChunk(ctx context.Context, node fsm.Node, id dfs.ChunkID) (namespace.Holding, error) {
	return n.askHolding(ctx, node, protocol.StatChunksRequest{IDs: []dfs.ChunkID{id}, Await: true})
}

func (n *NameNode) askHolding(ctx context.Context, node fsm.Node, request protocol.StatChunksRequest) (namespace.Holding, error) {
	var answer protocol.StatChunksReply
	call := peer.Call{Route: protocol.StatChunks, To: protocol.Target{ID: node.ID, URL: node.URL}}
	if err := n.peers.Ask(ctx, call, request, &answer); err != nil {
		return nil, err
	}
	held := make(namespace.Holding, len(answer.Chunks))
	for _, info := range answer.Chunks {
		held[info.ID] = info
	}
	return held, nil
}

const assembleTimeout = time.Minute // for one DataNode to put a chunk together

// assemble is a duties.Assembler.
func (n *NameNode) assemble(ctx context.Context, node protocol.Target, request protocol.AssembleRequest) (info protocol.ChunkInfo, err error) {
	ctx, cancel := context.WithTimeout(ctx, assembleTimeout)
	defer cancel()
	request.Ranges = slices.Clone(request.Ranges)
	for i, c := range request.Ranges {
		request.Ranges[i].Locations = n.guard.Mint().Decoders(c.Locations, c.ID)
	}
	err = n.peers.Ask(ctx, peer.Call{Route: protocol.Assemble, To: node}, request, &info)
	return info, err
}

const contentTimeout = 10 * time.Second // for one DataNode to read a chunk, or a batch of small ones

func (n *NameNode) chunkContents(ctx context.Context, node fsm.Node, request protocol.ContentRequest) (reply protocol.ContentReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, contentTimeout)
	defer cancel()
	err = n.peers.Ask(ctx, peer.Call{Route: protocol.ChunkContents, To: protocol.Target{ID: node.ID, URL: node.URL}}, request, &reply)
	return reply, err
}

// examine is duties.Options.Examine.
func (n *NameNode) examine(ctx context.Context, node protocol.Target, request protocol.ContentRequest) (reply protocol.ContentReply, err error) {
	ctx, cancel := context.WithTimeout(ctx, assembleTimeout)
	defer cancel()
	expected := len(request.IDs)
	if stripe := request.Stripe; stripe != nil {
		expected = len(stripe.Shards) - stripe.Data
		request.Stripe = &protocol.Stripe{Data: stripe.Data}
		for _, shard := range stripe.Shards {
			shard.Holders = n.guard.Mint().Targets(slices.Clone(shard.Holders), ticket.Scope{Operation: ticket.Read, Chunk: shard.ID})
			request.Stripe.Shards = append(request.Stripe.Shards, shard)
		}
	}
	err = n.peers.Ask(ctx, peer.Call{Route: protocol.ChunkContents, To: node}, request, &reply)
	if err == nil && len(reply.Chunks) != expected {
		err = dfs.Errorf(dfs.Internal, "DataNode %s has described %d chunks, not %d", node.ID, len(reply.Chunks), expected)
	}
	return reply, err
}
