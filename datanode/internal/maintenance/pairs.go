package maintenance

import (
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// A pair is two shards of one stripe on the same DataNode, and each is the other's partner. The node must keep
// them on different disks, and confirm that before an audit or a trim of the stripe succeeds.

// partnerOf returns the partner of a shard, or 0 if it has none. It compares the holders instead of trusting
// Shard.Partner, so that a pair is confirmed even if the command does not mark it. Each shard must have a holder.
func partnerOf(s *protocol.Stripe, shard protocol.Shard) dfs.ChunkID {
	for _, other := range s.Shards {
		if other.ID != shard.ID && other.Holders[0].ID == shard.Holders[0].ID {
			return other.ID
		}
	}
	return 0
}

// checkHolders refuses a stripe unless each shard has one holder, and the stripe survives the loss of any holder.
func checkHolders(s *protocol.Stripe) error {
	most := dfs.ShardsPerNode(len(s.Shards) - s.Data)
	held := make(map[dfs.NodeID]int)
	for _, shard := range s.Shards {
		if len(shard.Holders) != 1 || shard.Holders[0].ID == "" {
			return dfs.Errorf(dfs.Invalid, "shard %s needs one remaining replica", shard.ID)
		}
		holder := shard.Holders[0].ID
		held[holder]++
		if held[holder] > most {
			return dfs.Errorf(dfs.Invalid, "%s is to keep %d shards of the stripe; at most %d are allowed", holder, held[holder], most)
		}
	}
	return nil
}

// separatePairs has the holder of each pair in an audited stripe put the pair on two disks. It fails unless all
// these holders confirm that.
func (c *coder) separatePairs(ctx context.Context, cmd protocol.Command) error {
	var asking errgroup.Group
	for _, shard := range cmd.Stripe.Shards {
		partner := partnerOf(cmd.Stripe, shard)
		if partner > shard.ID { // the shard has a partner, and each pair is handled once, at its lower ID
			asking.Go(func() error { return c.separate(ctx, cmd, shard, partner) })
		}
	}
	return asking.Wait()
}

// separate has the holder of one pair, which may be this node, put the pair on two disks.
func (c *coder) separate(ctx context.Context, cmd protocol.Command, shard protocol.Shard, partner dfs.ChunkID) error {
	holder := shard.Holders[0].ID
	if holder == c.node.Self {
		return c.node.Store.Separate(ctx, shard.ID, partner)
	}
	at := slices.IndexFunc(cmd.Retained, func(retainedNode protocol.Target) bool { return retainedNode.ID == holder })
	if at < 0 {
		return dfs.Errorf(dfs.Invalid, "%s holds two shards, but the command does not say how to ask it", holder)
	}
	// The holder may have to move a shard before it responds. No shard is larger than a parity chunk.
	largest := cmd.Stripe.Shards[cmd.Stripe.Data].Size
	ctx, cancel := context.WithTimeout(ctx, c.node.Allowed(largest))
	defer cancel()
	var reply protocol.StatChunksReply
	request := peer.Request{Route: protocol.StatChunks, To: cmd.Retained[at], MaxResponse: maxConfirmation}
	body := protocol.StatChunksRequest{IDs: []dfs.ChunkID{shard.ID}, Partner: partner} // Partner causes the move
	if err := c.node.Peers.Ask(ctx, request, body, &reply); err != nil {
		return dfs.Errorf(dfs.Conflict, "%s cannot put shards %s and %s on two disks: %w", holder, shard.ID, partner, err)
	}
	if !reply.Apart {
		return notApart(holder, shard.ID, partner)
	}
	return nil
}

func notApart(holder dfs.NodeID, a, b dfs.ChunkID) error {
	return dfs.Errorf(dfs.Conflict, "%s does not confirm that shards %s and %s are on two disks", holder, a, b)
}
