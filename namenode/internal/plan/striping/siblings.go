package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// SiblingsOf answers a DataNode that asks about some of its chunks. For each chunk whose stripe may have pairs, it
// returns the other shards, and whether the DataNode must keep the chunk on another disk than one of them.
func SiblingsOf(state *fsm.State, asker fsm.NodeNum, ids []dfs.ChunkID) []protocol.Siblings {
	s := plainSite(state)
	// After a restore, the state may list replicas that are gone, until all live nodes have reported.
	restoring := len(s.filter(state.Unreported(), (*node).Live)) > 0
	found := []protocol.Siblings{}
	for _, id := range ids {
		if stripe := state.StripeOf(id); stripe != nil && dfs.ShardsPerNode(int(stripe.Parity)) > 1 {
			siblings := s.siblingsOf(id, stripe, asker)
			if restoring && siblings.Partner == 0 { // the chunk may turn out to have a partner
				siblings.Undecided = true
			}
			found = append(found, siblings)
		}
	}
	return found
}

// siblingsOf describes the stripe of one chunk, so that the asking DataNode keeps the chunk off its partner's
// disk (rule 3 of the pairs in doc.go).
func (s *site) siblingsOf(id dfs.ChunkID, stripe *fsm.Stripe, asker fsm.NodeNum) protocol.Siblings {
	siblings := protocol.Siblings{Chunk: id, Others: stripe.Shards()}
	// A replacement is sealed after its audit alone, and no trim checks its pairs afterwards.
	replacement := s.State.ReplacementOf(stripe.ID)
	if replacement != nil {
		newParity := replacement.Shards()[len(replacement.Data):]
		siblings.Others = append(siblings.Others, newParity...)
	}
	siblings.Others = slices.DeleteFunc(siblings.Others, func(other dfs.ChunkID) bool { return other == id })
	siblings.Needed = replacement != nil || stripe.Replaces != 0
	shards := s.State.ShardsOf(stripe)
	if stripe.Phase == fsm.Encoding || s.nodeMargin(stripe, shards) >= int(stripe.Parity) {
		return siblings // the chunks have their full margin in DataNodes, or their replicas, and rely on no pair
	}
	siblings.Needed = true
	pair := s.pairOn(asker, shards)
	if at := slices.Index(pair, id); at >= 0 {
		siblings.Partner = pair[1-at] // the other of the two
	}
	// A node with more shards than slots will lose some in a trim. Until then its pair may be unknown.
	hasSurplus := len(heldOn(s.nodes[asker], shards)) > dfs.MaxShardsPerNode
	siblings.Undecided = pair == nil && hasSurplus && stripe.Phase == fsm.Sealed
	return siblings
}

// pairOn returns the two shards that a node keeps, or nil. Of more than two, it keeps those that no
// other live node has.
func (s *site) pairOn(num fsm.NodeNum, shards []fsm.Chunk) []dfs.ChunkID {
	var held, alone []dfs.ChunkID
	for _, c := range shards {
		if !slices.Contains(c.Replicas, num) {
			continue
		}
		held = append(held, c.ID)
		if len(s.filter(c.Replicas, func(n *node) bool { return n.Live() && n.Num != num })) == 0 {
			alone = append(alone, c.ID)
		}
	}
	switch {
	case len(held) == 2:
		return held
	case len(alone) == 2:
		return alone
	}
	return nil
}
