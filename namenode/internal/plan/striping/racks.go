package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file decides how many shards of one stripe a rack may hold. That number is the rack limit.
//
// A stripe with M parity shards is spread if no rack holds more than M of its shards. It then
// survives the loss of any rack. There are three kinds of cluster:
//
//	racks             rack limit
//	one, or unnamed   none
//	equal             M, for all stripes
//	unequal           M or none, decided for each stripe
//
// Racks are unequal if the limit M would leave the cluster less capacity than its largest rack has
// alone (capacity.Racks.CanSpan). Take six DataNodes on rack A and one on rack B. A spread stripe
// with M = 2 has at most two shards on A, so B fills up while most of A stays empty.
//
// On unequal racks the cluster prefers capacity, and site.rackLimit returns no limit. But coding must
// not take protection away, so the limit M still applies to:
//
//   - a stripe that is spread now (isSpread);
//   - a stripe that moving some shards would spread (canBeSpread);
//   - a new stripe of chunks whose replicas can lie on two racks (mustStaySpread).
//
// The last case is planned with site.spread: the same DataNodes, with the limit M whatever it costs.

// unequalRacks tells whether there are several racks, too unequal to spread all stripes over them.
func (s *site) unequalRacks(parity uint8) bool {
	usualLimit, spreadLimit := s.rackLimit(parity), s.spread.rackLimit(parity)
	return usualLimit != spreadLimit
}

// spreadIf returns the site to plan a new stripe with, given the result of mustStaySpread.
func (s *site) spreadIf(spread bool) *site {
	if spread {
		return s.spread
	}
	return s
}

// rackLimitToKeep returns the rack limit for changes to an existing stripe. Only a shard that would
// otherwise have no DataNode may exceed it.
func (s *site) rackLimitToKeep(shards []fsm.Chunk, parity uint8) int {
	if s.unequalRacks(parity) && s.isSpread(shards, parity) {
		return int(parity)
	}
	return s.rackLimitToReach(shards, parity)
}

// rackLimitToReach returns the rack limit that an existing stripe can meet now; a stripe that exceeds
// it needs work. So a stripe is spread again after a DataNode of the small rack was replaced.
func (s *site) rackLimitToReach(shards []fsm.Chunk, parity uint8) int {
	if s.unequalRacks(parity) && s.canBeSpread(shards, parity) {
		return int(parity)
	}
	return s.rackLimit(parity)
}

// isSpread tells whether one replica of each shard can be chosen so that the stripe is spread. Replicas
// on DataNodes that are down count, and shards without any replica are left out: a stripe does not
// lose its rack limit by being damaged.
func (s *site) isSpread(shards []fsm.Chunk, parity uint8) bool {
	anyNode := func(*node) bool { return true }
	holders := s.holders(shards, anyNode)
	mayPair := s.pairRule(holders, parity) // needs the whole width of the stripe
	holders = slices.DeleteFunc(holders, func(nums []fsm.NodeNum) bool { return len(nums) == 0 })
	return s.matchWith(holders, int(parity), mayPair).complete()
}

// canBeSpread tells whether moving shards to DataNodes with free space would spread a stripe. A move
// costs the cluster no capacity, unlike a narrower code.
func (s *site) canBeSpread(shards []fsm.Chunk, parity uint8) bool {
	if !s.spread.hasSlotsFor(codeOf(len(shards), parity)) {
		return false
	}
	inPlace := s.match(s.holders(shards, (*node).Serving), parity, int(parity))
	nodesWithSpace := func(shard int) []fsm.NodeNum {
		return s.nodesWhere(func(n *node) bool { return n.takes(shards[shard].Size) })
	}
	return inPlace.extend(nodesWithSpace)
}

// mustStaySpread tells whether a replicated chunk on unequal racks must still survive the loss of a
// rack after coding. It then gets a narrower code that is spread, or keeps its replicas if none is.
func (s *scanner) mustStaySpread(c *fsm.Chunk, code dfs.Redundancy) bool {
	if !code.Coded() || !s.unequalRacks(code.Parity) {
		return false
	}
	// If no code can be spread, all chunks would keep their replicas. A cluster that was coding before
	// it gained a small rack would lose capacity by that, so it goes on coding what it writes.
	noCodeIsSpread := !s.spread.fit(code).Coded()
	if noCodeIsSpread && s.writtenAfterFirstStripe(c.ID, code.Parity) {
		return false
	}
	return s.racksFor(c) > 1
}

// racksFor counts the racks that hold a replica of a chunk, have space for one, or have a DataNode
// that is expected back.
func (s *scanner) racksFor(c *fsm.Chunk) int {
	const onePerRack = 1
	return s.width(onePerRack, func(n *node) bool {
		holds := n.Live() && slices.Contains(c.Replicas, n.Num)
		expectedBack := n.counts && !n.working()
		return holds || n.takes(c.Size) || expectedBack
	})
}

// writtenAfterFirstStripe tells whether a chunk is newer than the oldest sealed stripe with this
// parity. Chunks and stripes take their IDs from one rising sequence, so the IDs tell.
func (s *scanner) writtenAfterFirstStripe(id dfs.ChunkID, parity uint8) bool {
	if s.oldestStripe == nil {
		s.oldestStripe = oldestSealedStripes(s.State)
	}
	oldest, exists := s.oldestStripe[parity]
	return exists && id > oldest
}

// oldestSealedStripes returns the lowest ID of a sealed stripe, by its number of parity shards.
func oldestSealedStripes(state *fsm.State) map[uint8]dfs.ChunkID {
	oldest := make(map[uint8]dfs.ChunkID)
	for stripe := range state.Stripes {
		lowest, found := oldest[stripe.Parity]
		if stripe.Phase == fsm.Sealed && (!found || stripe.ID < lowest) {
			oldest[stripe.Parity] = stripe.ID
		}
	}
	return oldest
}
