package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// unequalRacks tells whether there are several racks, too unequal to spread all stripes over them.
// Data that survives the loss of a rack is then planned with site.spread, and the rest without a limit.
func (s *site) unequalRacks(parity uint8) bool {
	return s.rackLimit(parity) != s.spread.rackLimit(parity)
}

// limitFor returns the rack limit for the shards of an existing stripe. One that is spread stays so.
func (s *site) limitFor(shards []fsm.Chunk, parity uint8) int {
	if s.unequalRacks(parity) {
		holders := s.holders(shards, func(*node) bool { return true })
		mayPair := s.pairRule(holders, parity)
		holders = slices.DeleteFunc(holders, func(nums []fsm.NodeNum) bool { return len(nums) == 0 })
		if s.matchWith(holders, int(parity), mayPair).complete() {
			return int(parity)
		}
	}
	return s.attainableLimit(shards, parity)
}

// attainableLimit is the rack limit, which applies on unequal racks too if moving shards can meet it.
// That takes no space, and spreads a stripe again after a DataNode of the small rack was replaced.
func (s *site) attainableLimit(shards []fsm.Chunk, parity uint8) int {
	if s.unequalRacks(parity) && s.spread.hasSlotsFor(codeOf(len(shards), parity)) {
		takers := func(shard int) []fsm.NodeNum {
			return s.numbers(func(n *node) bool { return n.takes(shards[shard].Size) })
		}
		if s.match(s.holders(shards, (*node).Serving), parity, int(parity)).extend(takers) {
			return int(parity)
		}
	}
	return s.rackLimit(parity)
}

// spreadIf returns the site whose rack limit applies.
func (s *site) spreadIf(spread bool) *site {
	if spread {
		return s.spread
	}
	return s
}

// staysSpread tells whether a chunk on unequal racks may only get a form that survives the loss of one.
//
// Where only replicas do, they would cost a cluster that has gained a small rack capacity. So chunks
// that were written when it already had stripes are coded like those.
func (s *scanner) staysSpread(c *fsm.Chunk, code dfs.Redundancy) bool {
	if !code.Coded() || !s.unequalRacks(code.Parity) {
		return false
	}
	if !s.spread.fit(code).Coded() && s.newerThanAStripe(c.ID, code.Parity) {
		return false
	}
	holdsOrWill := func(n *node) bool {
		expectedBack := n.counts && !n.working()
		return n.Live() && slices.Contains(c.Replicas, n.Num) || n.takes(c.Size) || expectedBack
	}
	return s.width(1, holdsOrWill) > 1
}

// newerThanAStripe relies on chunks and stripes taking their IDs from one sequence.
func (s *scanner) newerThanAStripe(id dfs.ChunkID, parity uint8) bool {
	if s.oldestStripe == nil {
		s.oldestStripe = make(map[uint8]dfs.ChunkID)
		for stripe := range s.State.Stripes {
			oldest, known := s.oldestStripe[stripe.Parity]
			if stripe.Phase == fsm.Sealed && (!known || stripe.ID < oldest) {
				s.oldestStripe[stripe.Parity] = stripe.ID
			}
		}
	}
	oldest, known := s.oldestStripe[parity]
	return known && id > oldest
}
