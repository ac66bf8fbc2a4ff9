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

// optional tells whether no chunk's safety depends on the change.
func (m motive) optional() bool { return m < displaced }

// urgent tells whether the chunks are to get their replicas even if they cannot be coded again soon.
func (m motive) urgent() bool { return m > displaced }

// change is a sealed stripe that is to be dissolved.
type change struct {
	stripe  dfs.ChunkID
	why     motive
	target  dfs.Redundancy // what its chunks are to become
	margin  int            // of the stripe; among equal motives, the lowest goes first
	blocked cause          // why admit holds it back; none if it may start
}

// planChange records that a sealed stripe should be dissolved, unless a motive at least as urgent is recorded already.
func (s *scanner) planChange(stripe *fsm.Stripe, why motive, target dfs.Redundancy) {
	if stripe.Phase != fsm.Sealed {
		return
	}
	if earlier := s.changeOf[stripe.ID]; earlier == nil || earlier.why < why {
		s.changeOf[stripe.ID] = &change{stripe: stripe.ID, why: why, target: target}
	}
}

// evaluateDeleted decides how the deleted chunks of a stripe are freed. While some chunks are in use, it waits
// for encode-after, since more deletions may follow, unless a holder is short of space. A stripe with at most one
// chunk in use is dissolved. Any other gets new parity without the deleted chunks, if that is possible.
func (s *scanner) evaluateDeleted(stripe *fsm.Stripe, shards []fsm.Chunk) {
	if !slices.ContainsFunc(shards[:len(stripe.Data)], func(c fsm.Chunk) bool { return c.Refs == 0 }) {
		return
	}
	shortOfSpace := func(n *node) bool { return n.Live() && (n.spare() == 0 || n.Free < 2*dfs.DefaultChunkSize) }
	switch used := len(inUse(shards)); {
	case used > 0 && !s.expired[stripe.ID] && !s.heldBy(shards, shortOfSpace): // wait for more deletions
	case used <= 1:
		s.planChange(stripe, unused, dfs.Copies(stripe.Code().Replication()))
	case s.replaceable(stripe, shards):
		s.toReplace = append(s.toReplace, stripe.ID)
	default: // a chunk in use is unreadable, so no new parity can be computed
		s.planChange(stripe, wider, s.fit(stripe.Code()))
	}
}

// heldBy tells whether a holder of one of the shards passes a test.
func (s *site) heldBy(shards []fsm.Chunk, pass func(*node) bool) bool {
	return slices.ContainsFunc(shards, func(c fsm.Chunk) bool { return len(s.filter(c.Replicas, pass)) > 0 })
}

// leaving tells whether the node is live, but draining or drained.
func (n *node) leaving() bool { return n.Live() && !n.Serving() }

// eventualRetained returns a retained node for each shard, assuming that all nodes that are expected back have
// returned, and ignoring racks. It returns nil if too few nodes have space.
func (s *site) eventualRetained(shards []fsm.Chunk, parity uint8, hasSpace func(*node, int64) bool) []fsm.NodeNum {
	m := s.match(s.holders(shards, func(n *node) bool { return n.counts || n.Serving() }), parity, noLimit)
	targets := func(shard int) []fsm.NodeNum {
		nums := s.nodesWhere(func(n *node) bool { return hasSpace(n, shards[shard].Size) })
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
	code := stripe.Code()
	if s.eventualRetained(shards, code.Parity, (*node).mayTake) == nil {
		s.planChange(stripe, displaced, s.widest(code, largestShard(shards)))
	} else if s.rackLimit(code.Parity) != noLimit && s.fit(code) != code {
		s.planChange(stripe, crowded, s.fit(code))
	}
	lost := 0          // shards without a live replica
	mayReturn := false // a holder of a lost shard is expected back
	for i := range shards {
		if s.hasLiveReplica(&shards[i]) {
			continue
		}
		lost++
		if len(s.filter(shards[i].Replicas, func(n *node) bool { return n.counts })) > 0 {
			mayReturn = true
		}
	}
	if lost <= int(stripe.Parity) {
		return
	}
	// The stripe cannot be decoded. It waits for its holders, unless none will return or it holds up a drain.
	if !mayReturn || s.heldBy(shards, (*node).leaving) {
		s.planChange(stripe, broken, dfs.Copies(code.Replication()))
	}
}

// largestShard returns the size of the largest shard of a stripe. That is a parity chunk, and parity comes last.
func largestShard(shards []fsm.Chunk) int64 { return shards[len(shards)-1].Size }

// extraBytes returns how many bytes more the chunks of a stripe take once they have their replicas.
func (s *site) extraBytes(f *Findings, stripe *fsm.Stripe, shards []fsm.Chunk) (bytes int64) {
	for i, id := range stripe.Data {
		if shards[i].Refs > 0 {
			missing := f.replicationOf(stripe, id) - len(s.filter(shards[i].Replicas, (*node).Serving))
			bytes += shards[i].Size * int64(max(0, missing))
		}
	}
	return bytes
}

// obstacle tells why a stripe cannot be dissolved now, none if it can.
func (s *site) obstacle(f *Findings, c *change, stripe *fsm.Stripe, shards []fsm.Chunk) cause {
	_, spare := s.freeSpace()
	switch {
	case s.Partition && s.margin(stripe, shards) > 0: // the stripe can wait for the partition to end
		return nodesDown
	case !c.why.urgent() && c.target.Coded() && !s.canEncode(c.target): // the chunks could not be coded again now
		return nodesDown
	case c.blocked != none:
		return c.blocked
	case c.why == broken: // save what is left, whatever the space
		return none
	// An optional change needs a node for every replica.
	case c.why.optional() && s.count((*node).working) < slices.Max(f.replicasOf(stripe, shards)):
		return nodesDown
	// Only a drain justifies filling nodes beyond nearFull.
	case c.why == displaced && s.extraBytes(f, stripe, shards) > spare && !s.heldBy(shards, (*node).leaving):
		return noSpace
	case !s.replicasFit(f, stripe, shards):
		return noSpace
	}
	return none
}
