package nodes

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/auth/accesstoken"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/striping"
)

// signStripe adds to the holders of each shard the access tokens that a command of that kind needs.
func signStripe(accessTokens *accesstoken.Mint, kind string, stripe *protocol.Stripe) {
	for i := range stripe.Shards {
		shard := &stripe.Shards[i]
		scope := accesstoken.Scope{Operation: accesstoken.Read, Chunk: shard.ID}
		switch {
		case kind == protocol.CommandTrimShards:
			scope = accesstoken.Scope{Operation: accesstoken.Stat}
		case kind == protocol.CommandEncode && i >= stripe.Data: // a parity shard, which is yet to be written
			scope = accesstoken.Scope{Operation: accesstoken.Write, Chunk: shard.ID, MaxSize: shard.Size}
		}
		shard.Holders = accessTokens.Targets(shard.Holders, scope)
	}
}

// findStripe tells a DataNode where the other shards of a chunk's stripe are, so that it can reconstruct the chunk for
// a reader. The DataNode must hold parity of that stripe, and must show the reader's voucher, which proves that the
// reader may read the chunk.
func (t *Table) findStripe(c *api.Request) (api.Reply, error) {
	var request protocol.StripeRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := cmp.Or(c.SpeaksFor(request.ID), c.AccessTokens.CheckVoucher(request.Voucher, request.ID, request.Chunk)); err != nil {
		return api.Reply{}, err
	}
	var layout *protocol.Stripe
	t.State.Read(func(s *fsm.State) {
		node, known := s.Node(request.ID)
		stripe := s.StripeOf(request.Chunk)
		holdsParity := known && slices.Contains(s.ParityHolders(request.Chunk), node.Num)
		if !holdsParity {
			return
		}
		index := slices.Index(stripe.Data, request.Chunk)
		if index < 0 { // only data chunks are reconstructed for readers
			return
		}
		// Suspect holders would keep the reader waiting, so they are named only if those that are up are too few.
		for _, worst := range []fsm.Liveness{fsm.Up, fsm.Suspect} {
			layout = striping.Layout(s, stripe, worst)
			layout.Shards[index].Holders = nil // the reader has tried the chunk's own holders
			if availableShards(layout) >= layout.Data {
				return
			}
		}
	})
	if layout == nil {
		return api.Reply{}, dfs.Errorf(dfs.NotFound, "chunk %s is not on this DataNode", request.Chunk)
	}
	signStripe(c.AccessTokens, protocol.CommandReconstruct, layout)
	return api.OK(layout), nil
}

// availableShards counts the shards of a stripe that have a holder.
func availableShards(stripe *protocol.Stripe) (count int) {
	for _, shard := range stripe.Shards {
		if len(shard.Holders) > 0 {
			count++
		}
	}
	return count
}

// findSiblings tells a DataNode which of its chunks must stay on different disks.
func (t *Table) findSiblings(c *api.Request) (api.Reply, error) {
	var request protocol.SiblingsRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := c.SpeaksFor(request.ID); err != nil {
		return api.Reply{}, err
	}
	if err := t.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	state := t.State.Freeze()
	node, known := state.Node(request.ID)
	if !known {
		return api.Reply{}, dfs.Errorf(dfs.NotFound, "DataNode %.64q is not registered", request.ID)
	}
	return api.OK(protocol.SiblingsReply{Chunks: striping.SiblingsOf(state, node.Num, request.Chunks)}), nil
}
