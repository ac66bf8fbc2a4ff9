package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/capacity"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file decides which of the changes that a scan has found may start. A change dissolves a stripe so that its
// chunks get another form (change.go). Most changes start only if the free space holds the result of all changes
// of their kind. placeGroups makes the same kind of check for new stripes.

// conversion sums up a set of stripes whose chunks are to get another form together.
type conversion struct {
	bytes   int64                 // the total size of the chunks in use
	largest int64                 // the size of the largest shard
	held    map[fsm.NodeNum]int64 // the bytes that the stripes take on each node now, which the conversion frees
}

func (c *conversion) add(shards []fsm.Chunk) {
	if c.held == nil {
		c.held = make(map[fsm.NodeNum]int64)
	}
	for _, shard := range shards {
		c.largest = max(c.largest, shard.Size)
		if shard.Refs > 0 {
			c.bytes += shard.Size
		}
		for _, num := range shard.Replicas {
			c.held[num] += shard.Size
		}
	}
}

// shortfall returns about how many bytes of free space are lacking to store all chunks of a conversion with the
// target redundancy, without filling a node beyond nearFull. limit is the rack limit (racks.go).
func (s *site) shortfall(c *conversion, target dfs.Redundancy, limit int) int64 {
	racks := make(capacity.Racks)
	inPairs := s.makesPairs(target)
	for _, n := range s.all {
		switch bytes := c.held[n.Num] + n.spare(); {
		case !n.counts: // it offers no space
		case inPairs && n.hasTwoSlots():
			racks.AddSlots(n.Rack, bytes, c.held[n.Num]+n.pairSpace)
		case inPairs && n.keepsPairs(): // its second disk is expected back
			racks.AddSlots(n.Rack, bytes, bytes)
		default:
			racks.Add(n.Rack, bytes)
		}
	}
	fitting := racks.Holds(int(target.Data), int(target.Parity), limit) // bytes of data
	return int64(float64(max(0, c.bytes-fitting)) * target.Cost())
}

// leastShortfall returns the lowest shortfall of the target, of all narrower codes with its parity, and of
// replicas that survive as many losses.
func (s *site) leastShortfall(c *conversion, target dfs.Redundancy) int64 {
	least := s.shortfall(c, dfs.Copies(target.Replication()), noLimit)
	for ; target.Coded(); target.Data-- {
		least = min(least, s.shortfall(c, target, s.rackLimit(target.Parity)))
	}
	return least
}

func (s *site) shardsOf(c *change) []fsm.Chunk { return s.State.ShardsOf(s.State.StripeOf(c.stripe)) }

func (s *site) conversionOf(changes []*change) *conversion {
	all := new(conversion)
	for _, c := range changes {
		all.add(s.shardsOf(c))
	}
	return all
}

// admit removes the changes that must wait from s.changes, and notes the cause in each.
//
// Changes with the motives wider, policy and crowded are optional, because no chunk's safety depends on them.
// They start only if all changes with the same motive and target can finish. More urgent changes go on as far as
// the free space allows, because each converted stripe is a gain.
func (s *scanner) admit() {
	type kind struct {
		why    motive
		target dfs.Redundancy
	}
	kinds := make(map[kind][]*change)
	for _, c := range s.changes {
		switch {
		case c.why.optional() && s.recent[c.stripe]: // its chunks would not be coded again yet
			c.blocked = recent
		case c.why == wider && s.trashed[c.stripe]: // chunks in the trash would not be coded again
			c.blocked = narrow
		case !c.why.urgent(): // the space is checked below; urgent changes need no check
			k := kind{c.why, c.target}
			kinds[k] = append(kinds[k], c)
		}
	}
	for k, changes := range kinds {
		if k.why == wider {
			s.admitWider(changes, k.target)
			continue
		}
		all := s.conversionOf(changes)
		var missing int64 // bytes of free space
		if k.why == crowded {
			// Only a code that is spread over the racks helps, so no other form is considered.
			missing = s.shortfall(all, k.target, s.rackLimit(k.target.Parity))
		} else {
			missing = s.leastShortfall(all, s.widest(k.target, all.largest))
			s.MissingSpace += missing
		}
		if missing > 0 && k.why.optional() { // a displaced stripe only reports the shortfall
			setBlocked(changes, noSpace)
		}
	}
	s.changes = slices.DeleteFunc(s.changes, func(c *change) bool { return c.blocked != none })
}

func setBlocked(changes []*change, why cause) {
	for _, c := range changes {
		c.blocked = why
	}
}

// admitWider decides on changes with the motive wider. It looks for the widest code that saves space, and into
// which all narrower stripes fit. The changes of those stripes may start; all others are blocked. The code must
// be spread over the racks, because the replicas that the chunks have during the conversion will be.
func (s *scanner) admitWider(changes []*change, target dfs.Redundancy) {
	setBlocked(changes, narrow)
	// With less free space than this on a node, the chunks might be coded narrow again, and so on for ever.
	headroom := 2 * s.conversionOf(changes).largest
	for code := s.spread.widest(target, headroom); code.Coded(); code.Data-- {
		wideEnough := func(c *change) bool { return len(inUse(s.shardsOf(c))) >= int(code.Data) }
		changes = slices.DeleteFunc(changes, wideEnough)
		fits := s.shortfall(s.conversionOf(changes), code, s.spread.rackLimit(code.Parity)) == 0
		if fits && s.savesSpace(changes, target, code) {
			setBlocked(changes, none)
			return
		}
	}
}

// savesSpace tells whether it saves space to regroup chunks into stripes of code, which is the target or narrower.
// It simulates that for the chunks of the changes, together with the leftover chunks that wait for a stripe of
// the target. Chunks that fill no stripe stay replicas, so regrouping a few stripes may cost space.
func (s *scanner) savesSpace(changes []*change, target, code dfs.Redundancy) bool {
	var saved int64
	var g grouper
	replicas := int64(code.Replication())
	// Add the bytes that are stored now.
	for _, c := range s.grouper.rest {
		if c.code == s.spreadIf(c.spread).fit(target) {
			saved += replicas * c.size
			g.rest = append(g.rest, candidate{id: c.id, size: c.size, code: code})
		}
	}
	const maxStripes = maxCandidates / dfs.MaxDataShards // as many as one scan groups
	for _, c := range changes[:min(len(changes), maxStripes)] {
		for _, shard := range s.shardsOf(c) {
			saved += shard.Size
			if shard.Refs > 0 {
				g.rest = append(g.rest, candidate{id: shard.ID, size: shard.Size, code: code})
			}
		}
	}
	// Subtract the bytes that would be stored afterwards: the new stripes, and the replicas of the other chunks.
	for _, group := range g.finish() {
		saved -= int64(code.Parity) * group[0].size
		for _, c := range group {
			saved -= c.size
		}
	}
	for _, c := range g.rest {
		saved -= replicas * c.size
	}
	if code != target { // the last chunks may keep their replicas, while they wait for a stripe of the target
		saved -= int64(target.Data) * int64(code.Parity) * s.conversionOf(changes).largest
	}
	return saved > dfs.BlockSize
}

// placeGroups puts the groups for which the DataNodes have space into s.groups. If no group fits, it regroups the
// chunks with one data shard less, which needs one node less, and tries again, down to two data shards. Chunks
// that still find no space end in s.unplaced.
func (s *scanner) placeGroups(groups []group) {
	// Leftovers fill no group. Those whose code is too wide for the nodes with space may fill a narrower one.
	var waiting []candidate // the chunks that are to be regrouped
	s.grouper.rest = slices.DeleteFunc(s.grouper.rest, func(c candidate) bool {
		tooWide := s.spreadIf(c.spread).widest(c.code, c.size) != c.code
		if tooWide {
			waiting = append(waiting, c)
		}
		return tooWide
	})
	leftovers := slices.Clone(waiting) // with their original codes
	for {
		for _, g := range groups {
			if s.hasSpaceFor(g) {
				s.groups = append(s.groups, g)
			} else {
				waiting = append(waiting, g...)
			}
		}
		if len(s.groups) > 0 || !slices.ContainsFunc(waiting, func(c candidate) bool { return c.code.Data > 2 }) {
			break
		}
		for i := range waiting {
			waiting[i].code.Data = max(2, waiting[i].code.Data-1)
		}
		narrower := grouper{rest: waiting}
		groups = narrower.finish()
		waiting = narrower.rest
		s.narrowed = true
	}
	onlyLeftovers := len(s.groups) == 0 && len(waiting) == len(leftovers)
	if onlyLeftovers { // they wait for more chunks, not for space
		s.grouper.rest = append(s.grouper.rest, leftovers...)
	} else {
		s.unplaced = waiting
	}
}

// hasSpaceFor tells whether a group can become a stripe: either enough nodes have space for a shard, or a layout
// can be found, which also uses existing replicas and the nodes' reserves.
func (s *scanner) hasSpaceFor(g group) bool {
	largest := g[0]
	paritySize := largest.size + dfs.BlockSize // parity is a little longer than its data
	widest := s.spreadIf(largest.spread).widest(largest.code, paritySize)
	return widest == largest.code || s.layOutGroup(g, s.random) != nil
}
