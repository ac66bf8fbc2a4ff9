package striping

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// motive is why a stripe is to be dissolved. The higher, the more urgent.
type motive uint8

const (
	wider     motive = iota + 1 // its chunks would take less space in wider stripes
	policy                      // its chunks are to have another redundancy
	crowded                     // it is too wide to survive the loss of a rack
	displaced                   // a shard has lost its DataNode, and no other has space for it
	raised                      // a chunk needs more protection than it gives
	unused                      // all of its chunks but one were deleted
	broken                      // it has lost more shards than it can make up for: the others need replicas
)

// change is a sealed stripe that is to be dissolved.
type change struct {
	stripe  dfs.ChunkID
	why     motive
	target  dfs.Redundancy // what its chunks are to become
	margin  int            // of the stripe; among equal motives, the lowest goes first
	blocked cause          // why admit holds it back; none if it may start
}

// wish records that a sealed stripe should be dissolved, unless a motive at least as urgent is recorded already.
func (s *scanner) wish(stripe *fsm.Stripe, why motive, target dfs.Redundancy) {
	if known := s.changed[stripe.ID]; stripe.Phase == fsm.Sealed && (known == nil || known.why < why) {
		s.changed[stripe.ID] = &change{stripe: stripe.ID, why: why, target: target}
	}
}

// evaluateDeleted decides how the deleted chunks of a stripe are freed. While some chunks are in use, it waits
// for encode-after, since more deletions may follow, unless a holder is short of space. A stripe with at most one
// chunk in use is dissolved. Any other gets new parity without the deleted chunks, if that is possible.
func (s *scanner) evaluateDeleted(stripe *fsm.Stripe, shards []fsm.Chunk) {
	if !slices.ContainsFunc(shards[:len(stripe.Data)], func(c fsm.Chunk) bool { return c.Refs == 0 }) {
		return
	}
	short := func(n *node) bool { return n.Live() && (n.spare() == 0 || n.Free < 2*dfs.DefaultChunkSize) }
	switch used := len(inUse(shards)); {
	case used > 0 && !s.expired[stripe.ID] && !s.heldBy(shards, short): // wait for more deletions
	case used <= 1:
		s.wish(stripe, unused, dfs.Copies(stripe.Code().Replication()))
	case s.replaceable(stripe, shards):
		s.wasteful = append(s.wasteful, stripe.ID)
	default:
		s.wish(stripe, wider, s.fit(stripe.Code()))
	}
}

// heldBy tells whether a holder of one of the shards passes a test.
func (s *site) heldBy(shards []fsm.Chunk, pass func(*node) bool) bool {
	return slices.ContainsFunc(shards, func(c fsm.Chunk) bool { return len(s.those(c.Replicas, pass)) > 0 })
}

// leaving tells whether the node is live, but draining or drained.
func (n *node) leaving() bool { return n.Live() && !n.Serving() }

// eventualRetained returns a retained node for each shard, assuming that all nodes that are expected back have
// returned, and ignoring racks. It returns nil if too few nodes have space.
func (s *site) eventualRetained(shards []fsm.Chunk, parity uint8, hasSpace func(*node, int64) bool) []fsm.NodeNum {
	m := s.match(s.holders(shards, func(n *node) bool { return n.counts || n.Serving() }), parity, noLimit)
	targets := func(shard int) []fsm.NodeNum {
		nums := s.numbers(func(n *node) bool { return hasSpace(n, shards[shard].Size) })
		slices.SortStableFunc(nums, func(a, b fsm.NodeNum) int { return cmp.Compare(s.nodes[a].fill(), s.nodes[b].fill()) })
		return nums
	}
	if !m.extend(targets) {
		return nil
	}
	return m.retained
}

// evaluatePlacement checks whether a stripe that is not settled is displaced, crowded or broken (see motive).
func (s *scanner) evaluatePlacement(stripe *fsm.Stripe, shards []fsm.Chunk) {
	code, copies := stripe.Code(), dfs.Copies(stripe.Code().Replication())
	if s.eventualRetained(shards, code.Parity, (*node).mayTake) == nil {
		s.wish(stripe, displaced, s.widest(code, shards[len(shards)-1].Size))
	} else if s.rackLimit(code.Parity) != noLimit && s.fit(code) != code {
		s.wish(stripe, crowded, s.fit(code))
	}
	lost, expected := 0, false // shards without a live replica; whether one of their holders is expected back
	for i := range shards {
		if !s.hasLiveReplica(&shards[i]) {
			lost, expected = lost+1, expected || len(s.those(shards[i].Replicas, func(n *node) bool { return n.counts })) > 0
		}
	}
	if lost > int(stripe.Parity) && (s.heldBy(shards, (*node).leaving) || !expected) {
		s.wish(stripe, broken, copies)
	}
}

// extra returns how many bytes more the chunks of a stripe take once they have their replicas.
func (s *site) extra(f *Findings, stripe *fsm.Stripe, shards []fsm.Chunk) (bytes int64) {
	for i, id := range stripe.Data {
		if shards[i].Refs > 0 {
			bytes += shards[i].Size * int64(max(0, f.wantedOf(stripe, id)-len(s.those(shards[i].Replicas, (*node).Serving))))
		}
	}
	return bytes
}

// obstacle tells why a stripe cannot be dissolved now, none if it can.
func (s *site) obstacle(f *Findings, c *change, stripe *fsm.Stripe, shards []fsm.Chunk) cause {
	_, spare := s.freeSpace()
	switch {
	// A partition is suspected and the stripe can wait, or the chunks could not be coded again now.
	case s.Partition && s.margin(stripe, shards) > 0, c.why < raised && c.target.Coded() && !s.possible(c.target):
		return nodesDown
	case c.blocked != none:
		return c.blocked
	case c.why == broken: // save what is left, whatever the space
		return none
	// An optional change needs a node for every replica.
	case c.why < displaced && s.count((*node).working) < slices.Max(f.replicasOf(stripe, shards)):
		return nodesDown
	// Only a drain justifies filling nodes beyond nearFull.
	case c.why == displaced && s.extra(f, stripe, shards) > spare && !s.heldBy(shards, (*node).leaving):
		return noSpace
	case !s.replicasFit(f, stripe, shards):
		return noSpace
	}
	return none
}
