package maintenance

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/datanode/internal/stripe"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

// This file carries out the leader's commands about stripes. A stripe is data chunks and the parity chunks over them,
// and each of these is a shard. Package stripe does the arithmetic.

// conversionsAtATime is how many commands to encode, audit or salvage run at once.
const conversionsAtATime = 2

// isAboutStripe tells whether commands of a kind are carried out by a coder.
func isAboutStripe(kind string) bool {
	switch kind {
	case protocol.CommandEncode, protocol.CommandAudit, protocol.CommandReconstruct, protocol.CommandTrimShards:
		return true
	}
	return false
}

// hasPairsToAudit tells whether an audit must also check pairs: two shards of the stripe that one node holds, and
// that must lie on different disks (pairs.go). In an audit, Retained lists the nodes that hold a pair.
func hasPairsToAudit(o protocol.Command) bool {
	return o.Kind == protocol.CommandAudit && len(o.Retained) > 0
}

// coder carries out the commands about stripes.
type coder struct {
	node    *stripe.Node
	trimmer *trimmer
	confirm func(id dfs.ChunkID, lately bool) (protocol.ChunkInfo, bool) // Worker.Confirm, for a replica on this node
}

// execute carries a command out unless its fence forbids it. An audit puts what it has found into result.
func (c *coder) execute(ctx context.Context, o protocol.Command, fence func() error, result *protocol.CommandResult) error {
	if err := fence(); err != nil {
		return err
	}
	parity, err := c.carryOut(ctx, o, fence)
	if err != nil {
		return err
	}
	result.Parity = parity
	if hasPairsToAudit(o) {
		err = c.separatePairs(ctx, o)
		if err != nil {
			return err
		}
		result.Apart = true
	}
	return nil
}

// carryOut runs a command. Only an audit returns checksums: those of the parity chunks that it has found right.
func (c *coder) carryOut(ctx context.Context, o protocol.Command, fence func() error) (proved []dfs.Checksum, err error) {
	if o.Kind == protocol.CommandTrimShards {
		return nil, c.trim(ctx, o, fence)
	}
	session, err := c.node.Open(o.Stripe)
	if err != nil {
		return nil, err
	}
	defer session.Close()
	session.Reserve = o.Reserve
	switch o.Kind {
	case protocol.CommandEncode:
		return nil, session.Encode(ctx)
	case protocol.CommandAudit:
		return session.Audit(ctx)
	}
	return nil, session.Reconstruct(ctx, stripe.Index(o.Stripe, o.Chunk)) // CommandReconstruct
}

// trim removes this node's excess replicas of the shards in o.Chunks. First it marks these replicas, and has the
// holder of every shard of the stripe promise to keep its shard.
//
// The safety argument of keep.go holds for a stripe as for a chunk. Among all nodes that trim in the stripe, the node
// that marked last got confirmations for a full set of shards on distinct disks, and none of those shards is removed.
func (c *coder) trim(ctx context.Context, o protocol.Command, fence func() error) error {
	var trims []*trim
	defer func() {
		for _, one := range trims {
			c.trimmer.keeps.unmark(one.Chunk)
		}
	}()
	for _, id := range o.Chunks {
		if err := c.trimmer.keeps.mark(id); err != nil {
			return err
		}
		shard := o.Stripe.Shards[stripe.Index(o.Stripe, id)]
		trims = append(trims, &trim{Chunk: id, Size: shard.Size, fence: fence})
	}
	requestedAt := time.Now()
	ctx, cancel := context.WithTimeout(ctx, c.trimmer.bound)
	defer cancel()
	var asking errgroup.Group
	for _, shard := range o.Stripe.Shards {
		asking.Go(func() error { return c.confirmShard(ctx, shard, partnerOf(o.Stripe, shard)) })
	}
	if err := asking.Wait(); err != nil {
		return dfs.Errorf(dfs.Conflict, "the replicas of stripe %s stay here: %w", o.Stripe.ID(), err)
	}
	c.trimmer.remove(slices.Clone(trims), requestedAt) // a clone, because remove filters its argument in place
	for _, one := range trims {
		if one.err != nil {
			return one.err
		}
	}
	return nil
}

// confirmShard has the holder of a shard promise to keep it. Partner is the other shard of the stripe on that
// holder, or 0 for none; the holder must then also confirm that the two are on different disks.
func (c *coder) confirmShard(ctx context.Context, shard protocol.Shard, partner dfs.ChunkID) error {
	holder := shard.Holders[0] // the node whose replica is to remain
	reply, err := c.askHolder(ctx, holder, shard.ID, partner)
	if err != nil {
		return dfs.Errorf(dfs.Conflict, "%s: %w", holder.ID, err)
	}
	if !slices.Contains(reply.Chunks, shard.ChunkInfo) {
		return dfs.Errorf(dfs.Conflict, "%s does not confirm shard %s, which is missing, damaged, different or about to go", holder.ID, shard.ID)
	}
	if partner != 0 && !reply.Apart {
		return notApart(holder.ID, shard.ID, partner)
	}
	return nil
}

// askHolder requests the confirmation of a shard from its holder. If the holder is this node, it makes the reply
// itself.
func (c *coder) askHolder(ctx context.Context, holder protocol.Target, id, partner dfs.ChunkID) (protocol.StatChunksReply, error) {
	const lately = true // a recent read suffices, so that one read serves all nodes that trim in the stripe
	var reply protocol.StatChunksReply
	if holder.ID == c.node.Self {
		if info, ok := c.confirm(id, lately); ok {
			reply.Chunks = append(reply.Chunks, info)
			reply.Apart = partner != 0 && c.node.Store.ConfirmApart(id, partner)
		}
		return reply, nil
	}
	request := peer.Request{Route: protocol.StatChunks, To: holder, MaxResponse: maxConfirmation}
	body := protocol.StatChunksRequest{IDs: []dfs.ChunkID{id}, Verify: true, Lately: lately, Partner: partner}
	err := c.node.Peers.Ask(ctx, request, body, &reply)
	return reply, err
}

// checkStripeCommand is checkCommand for a command about a stripe.
func checkStripeCommand(o protocol.Command, self dfs.NodeID) error {
	if err := stripe.Check(o.Stripe); err != nil {
		return err
	}
	if stripe.Index(o.Stripe, o.Chunk) < 0 {
		return dfs.Errorf(dfs.Invalid, "chunk %s is no shard of the command's stripe", o.Chunk)
	}
	// Only a trim and an audit of pairs ask the holders for confirmations, so only they need the checks below.
	asksHolders := o.Kind == protocol.CommandTrimShards || hasPairsToAudit(o)
	if !asksHolders {
		return nil
	}
	if err := checkHolders(o.Stripe); err != nil {
		return err
	}
	for _, id := range o.Chunks {
		if at := stripe.Index(o.Stripe, id); at < 0 || o.Stripe.Shards[at].Holders[0].ID == self {
			return dfs.Errorf(dfs.Invalid, "chunk %s is no shard of the stripe, or its replica here is the one to remain", id)
		}
	}
	return nil
}
