package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// A pair is two shards of one stripe on different disks of one DataNode, which then has two slots. doc.go has the
// rules that make pairs safe.

// keepsPairs tells whether the node has two slots in the long run.
func (n *node) keepsPairs() bool { return n.lastingPairs }

// hasTwoSlots tells whether the node has two slots now.
func (n *node) hasTwoSlots() bool { return n.lastingPairs && n.slots > 1 }

// takesPair tells whether two of its disks have space for a shard now.
func (n *node) takesPair(size int64) bool {
	return n.hasTwoSlots() && min(n.pairSpace, n.FreeSpace()) >= 2*(size+fileOverhead)
}

// mayTakePair predicts takesPair for the time when all nodes and disks that are expected back have returned.
func (n *node) mayTakePair(size int64) bool {
	if !n.keepsPairs() {
		return false
	}
	awaitsDisks := !n.hasTwoSlots() || n.Failing // disks that are away are assumed to have space
	return awaitsDisks || min(n.pairSpace, n.Free) >= 2*(size+fileOverhead)
}

// makesPairs tells whether stripes of a code get pairs in this cluster.
func (s *site) makesPairs(code dfs.Redundancy) bool {
	return s.Pairs.Allowed && s.Pairs.Made(code, s.count(func(n *node) bool { return n.counts }))
}

// awaitsSlots tells whether a live node has not yet reported its slots to this leader. Until it has, the leader
// cannot tell which code fits.
func (s *site) awaitsSlots() bool {
	return s.Pairs.Allowed && slices.ContainsFunc(s.all, func(n *node) bool {
		_, heard := s.Pairs.Nodes[n.Num]
		return n.counts && n.Live() && !heard
	})
}

// codeOf returns the code of a stripe with so many shards in all.
func codeOf(shards int, parity uint8) dfs.Redundancy {
	return dfs.Redundancy{Data: uint8(shards) - parity, Parity: parity}
}

// pairRule returns the test for whether a node may keep two shards of an existing stripe, or nil if no node may. In
// a cluster that has outgrown pairs, existing pairs stay until the balancer splits them, and no others are made.
func (s *site) pairRule(holders [][]fsm.NodeNum, parity uint8) func(*node) bool {
	switch {
	case !s.Pairs.Allowed || !s.Pairs.MayExist(parity):
		return nil
	case s.makesPairs(codeOf(len(holders), parity)):
		return (*node).keepsPairs
	}
	sole := plan.SoleHolders(holders)
	return func(n *node) bool { return n.keepsPairs() && sole[n.Num] > 1 }
}

// newPairRule is pairRule for a planned stripe, whose shards have up to size bytes. With reserve, a node whose
// disks are about equally full may store the pair in their reserves.
func (s *site) newPairRule(code dfs.Redundancy, size int64, reserve bool) func(*node) bool {
	if !s.makesPairs(code) {
		return nil
	}
	return func(n *node) bool {
		if n.takesPair(size) {
			return true
		}
		equallyFull := n.hasTwoSlots() && n.Free-n.pairSpace < 2*size
		fitsWithReserve := n.FreeSpace()+n.Reserve >= 2*(size+fileOverhead)
		return reserve && equallyFull && fitsWithReserve
	}
}

// lastPairRule is pairRule for a rebuild that has found no other place. If a stripe that relies on pairs lacks a
// shard, any node may take a second shard: a pair on a single disk is safer than a missing shard.
func (s *site) lastPairRule(live [][]fsm.NodeNum, stripe *fsm.Stripe) func(*node) bool {
	lacksShard := plan.ShardMargin(live, stripe.Parity) < int(stripe.Parity)
	if lacksShard && s.Pairs.MayExist(stripe.Parity) {
		reliesOnPairs := plan.PairsIn(live) || s.makesPairs(stripe.Code())
		if reliesOnPairs {
			return func(*node) bool { return true }
		}
	}
	return s.pairRule(live, stripe.Parity)
}

// pairTakersFirst moves the nodes with space for a pair to the front, if the stripe may have pairs.
func (s *site) pairTakersFirst(nums []fsm.NodeNum, parity uint8, size int64) []fsm.NodeNum {
	if !s.Pairs.Allowed || !s.Pairs.MayExist(parity) {
		return nums
	}
	takesPair := func(n *node) bool { return n.takesPair(size) }
	return slices.Concat(s.filter(nums, takesPair), s.filter(nums, func(n *node) bool { return !takesPair(n) }))
}

// narrowTo returns the widest form of a code for which there are enough slots. single is the number of slots
// without pairs, and paired the number with pairs. For example, 6+2 on five slots becomes 3+2.
func (s *site) narrowTo(code dfs.Redundancy, single, paired int) dfs.Redundancy {
	within := func(width int) dfs.Redundancy {
		data := min(int(code.Data), width-int(code.Parity))
		return dfs.Redundancy{Data: uint8(max(1, data)), Parity: code.Parity} // one data shard means replicas
	}
	if s.makesPairs(within(paired)) {
		return within(paired)
	}
	return within(single)
}

// partnerOf returns the other shard that has the same retained node, -1 for none.
func partnerOf(retained []fsm.NodeNum, shard int) int {
	for other, retainedNode := range retained {
		if other != shard && retainedNode != 0 && retainedNode == retained[shard] {
			return other
		}
	}
	return -1
}

// pairRetained returns the nodes that keep two shards.
func pairRetained(retained []fsm.NodeNum) (nums []fsm.NodeNum) {
	for shard, retainedNode := range retained {
		if partnerOf(retained, shard) > shard { // true only for the first shard of a pair
			nums = append(nums, retainedNode)
		}
	}
	return nums
}

// startsOf returns a number that grows whenever one of the nodes restarts.
func (s *site) startsOf(nums []fsm.NodeNum) (sum uint64) {
	for _, num := range nums {
		if n := s.nodes[num]; n != nil {
			sum += n.Incarnation
		}
	}
	return sum
}

// canConfirmPairs tells whether all retained nodes of pairs have two disks for them.
func (s *site) canConfirmPairs(retained []fsm.NodeNum) bool {
	paired := pairRetained(retained)
	return len(s.filter(paired, (*node).hasTwoSlots)) == len(paired)
}

// cannotSeparate tells whether a retained node lacks the second disk for its pair, or the space there.
func (s *site) cannotSeparate(retained []fsm.NodeNum, shards []fsm.Chunk) bool {
	stuck := func(n *node) bool {
		return s.Pairs.OnOneDisk(n.Num, shards) && !n.takesPair(largestShard(shards))
	}
	return !s.canConfirmPairs(retained) || len(s.filter(pairRetained(retained), stuck)) > 0
}

// SpaceToEndPairs returns about how many bytes of free space are lacking for every shard to get a
// DataNode of its own, in its stripe or a narrower one. It looks at all stripes.
func SpaceToEndPairs(v *View) int64 {
	d := newDrainCheck(siteWithPairs(v, withoutPairs))
	var narrower []*fsm.Stripe // stripes that must be re-encoded with fewer shards
	for stripe := range v.State.Stripes {
		shards := v.State.ShardsOf(stripe)
		counted := d.holders(shards, func(n *node) bool { return n.counts })
		hasPairs := stripe.Phase == fsm.Sealed && plan.PairsIn(counted)
		if hasPairs && !d.tryRelocate(stripe, shards) {
			narrower = append(narrower, stripe)
		}
	}
	d.recode(new(Findings), narrower)
	return d.MissingSpace
}
