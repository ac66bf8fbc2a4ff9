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
		case kind == protocol.CommandEncode && i >= stripe.Data:
			scope = accesstoken.Scope{Operation: accesstoken.Write, Chunk: shard.ID, MaxSize: shard.Size}
		}
		shard.Holders = accessTokens.Targets(shard.Holders, scope)
	}
}

// findStripe tells a DataNode that holds parity of a chunk where the other shards are, if a reader
// with a valid access token has asked it for that chunk.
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
		if !known || !slices.Contains(s.ParityHolders(request.Chunk), node.Num) || !slices.Contains(stripe.Data, request.Chunk) {
			return
		}
		// Suspect holders would keep the reader waiting, so they are named only when they are needed.
		for _, worst := range []fsm.Liveness{fsm.Up, fsm.Suspect} {
			layout = striping.Layout(s, stripe, worst)
			layout.Shards[slices.Index(stripe.Data, request.Chunk)].Holders = nil // the reader has tried them
			if len(slices.DeleteFunc(slices.Clone(layout.Shards), func(s protocol.Shard) bool { return len(s.Holders) == 0 })) >= layout.Data {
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
