package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// SiblingsOf tells a DataNode which of its chunks are in stripes that may have pairs.
func SiblingsOf(state *fsm.State, asker fsm.NodeNum, ids []dfs.ChunkID) []protocol.Siblings {
	s := plainSite(state)
	restoring := len(s.those(state.Unreported(), (*node).Live)) > 0 // so some listed replicas may be gone
	found := []protocol.Siblings{}
	for _, id := range ids {
		if stripe := state.StripeOf(id); stripe != nil && dfs.ShardsPerNode(int(stripe.Parity)) > 1 {
			siblings := s.siblingsOf(id, stripe, asker)
			siblings.Undecided = siblings.Undecided || restoring && siblings.Partner == 0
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
		siblings.Others = append(siblings.Others, replacement.Shards()[len(replacement.Data):]...)
	}
	siblings.Others = slices.DeleteFunc(siblings.Others, func(other dfs.ChunkID) bool { return other == id })
	siblings.Needed = replacement != nil || stripe.Replaces != 0
	shards := s.State.ShardsOf(stripe)
	if stripe.Phase == fsm.Encoding || s.nodeMargin(stripe, shards) >= int(stripe.Parity) {
		return siblings
	}
	siblings.Needed = true
	pair := s.pairOn(asker, shards)
	if at := slices.Index(pair, id); at >= 0 {
		siblings.Partner = pair[1-at]
	}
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
		if len(s.those(c.Replicas, func(n *node) bool { return n.Live() && n.Num != num })) == 0 {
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
