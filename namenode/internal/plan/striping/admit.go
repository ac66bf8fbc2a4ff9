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

// conversion is stripes whose chunks are to get another form together.
type conversion struct {
	bytes   int64                 // of the chunks in use
	largest int64                 // of the shards
	held    map[fsm.NodeNum]int64 // what the stripes take now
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
	// The bytes of data that do not fit, times the space that the target takes for each.
	return int64(float64(max(0, c.bytes-racks.Holds(int(target.Data), int(target.Parity), limit))) * target.Cost())
}

// leastShortfall is shortfall for the target or any narrower form with its parity.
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
		case c.why < displaced && s.recent[c.stripe]: // optional, and its chunks would not be coded again yet
			c.blocked = recent
		case c.why == wider && s.trashed[c.stripe]: // chunks in the trash would not be coded again
			c.blocked = narrow
		case c.why <= displaced: // the space is checked below; more urgent changes need no check
			kinds[kind{c.why, c.target}] = append(kinds[kind{c.why, c.target}], c)
		}
	}
	for k, changes := range kinds {
		if k.why == wider {
			s.admitWider(changes, k.target)
			continue
		}
		all := s.conversionOf(changes)
		missing := s.leastShortfall(all, s.widest(k.target, all.largest)) // bytes of free space
		if k.why == crowded {                                             // only a code that is spread over the racks helps
			missing = s.shortfall(all, k.target, s.rackLimit(k.target.Parity))
		} else {
			s.MissingSpace += missing
		}
		if missing > 0 && k.why != displaced { // a displaced stripe only reports the shortfall
			block(changes, noSpace)
		}
	}
	s.changes = slices.DeleteFunc(s.changes, func(c *change) bool { return c.blocked != none })
}

func block(changes []*change, why cause) {
	for _, c := range changes {
		c.blocked = why
	}
}

// admitWider unblocks the changes if there is a wider code that all their stripes fit into, and that saves space.
// It tries the widest code first. The code must be spread over the racks, because the replicas that the chunks
// have during the conversion will be.
func (s *scanner) admitWider(changes []*change, target dfs.Redundancy) {
	block(changes, narrow)
	// With less free space than this on a node, the chunks might be coded narrow again, and so on for ever.
	headroom := 2 * s.conversionOf(changes).largest
	for code := s.spread.widest(target, headroom); code.Coded(); code.Data-- {
		changes = slices.DeleteFunc(changes, func(c *change) bool { return len(inUse(s.shardsOf(c))) >= int(code.Data) })
		if s.shortfall(s.conversionOf(changes), code, s.spread.rackLimit(code.Parity)) == 0 && s.saves(changes, target, code) {
			block(changes, none)
			return
		}
	}
}

// saves tells whether stripes, and the chunks that wait for a stripe of the target, take less when they
// are grouped anew. Chunks that fill no stripe stay replicas, so a few stripes may take more.
func (s *scanner) saves(changes []*change, target, code dfs.Redundancy) bool {
	var saved int64 // the bytes stored now, less those stored after the regrouping
	var g grouper
	replicas := int64(code.Replication())
	for _, c := range s.grouper.rest {
		if c.code == s.spreadIf(c.spread).fit(target) {
			saved += replicas * c.size
			g.rest = append(g.rest, candidate{id: c.id, size: c.size, code: code})
		}
	}
	for _, c := range changes[:min(len(changes), maxCandidates/dfs.MaxDataShards)] {
		for _, shard := range s.shardsOf(c) {
			saved += shard.Size
			if shard.Refs > 0 {
				g.rest = append(g.rest, candidate{id: shard.ID, size: shard.Size, code: code})
			}
		}
	}
	for _, group := range g.finish() {
		saved -= int64(code.Parity) * group[0].size
		for _, c := range group {
			saved -= c.size
		}
	}
	for _, c := range g.rest {
		saved -= replicas * c.size
	}
	if code != target { // the last chunks may wait for a stripe of the target
		saved -= int64(target.Data) * int64(code.Parity) * s.conversionOf(changes).largest
	}
	return saved > dfs.BlockSize
}

// placeGroups puts the groups for which the DataNodes have space into s.groups. If no group fits, it regroups the
// chunks with one data shard less, which needs one node less, and tries again, down to two data shards. Chunks
// that still find no space end in s.unplaced.
func (s *scanner) placeGroups(groups []group) {
	var waiting []candidate
	s.grouper.rest = slices.DeleteFunc(s.grouper.rest, func(c candidate) bool {
		full := s.spreadIf(c.spread).widest(c.code, c.size) != c.code
		if full {
			waiting = append(waiting, c)
		}
		return full
	})
	// So far waiting has only chunks that fill no group, and whose code is too wide for the nodes with space.
	leftovers := slices.Clone(waiting)
	for {
		for _, g := range groups {
			if s.spreadIf(g[0].spread).widest(g[0].code, g[0].size+dfs.BlockSize) == g[0].code || s.layOutGroup(g, s.random) != nil {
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
	if len(s.groups) == 0 && len(waiting) == len(leftovers) { // no full group lacked space
		s.grouper.rest = append(s.grouper.rest, leftovers...)
	} else {
		s.unplaced = waiting
	}
}
