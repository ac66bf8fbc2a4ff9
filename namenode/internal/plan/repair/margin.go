package repair

import (
	"math"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/capacity"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// Margin returns how many more DataNodes may be lost, in the worst case, before a chunk is
// unreadable; -1 when it is already. Holders are the live nodes of each shard of its stripe, of
// which parity are parity chunks, and index is the chunk's own. A chunk that has only replicas is
// a stripe of one shard.
//
// The chunk is unreadable when it is lost together with parity other shards. So a 4+2 stripe on six DataNodes
// has the margin 2, and so has a chunk with three replicas.
func Margin(holders [][]fsm.NodeNum, index, parity int) int {
	if parity == 0 {
		return len(holders[index]) - 1
	}
	lost := append(make([]fsm.NodeNum, 0, 32), holders[index]...)
	return fewestLosses(holders, index, 0, parity, lost, math.MaxInt) - 1
}

// fewestLosses searches for the smallest set of nodes that includes lost and all holders of a further `more`
// shards. It chooses those shards from the index from on, and skips own. It returns the size of that set, or best
// if it finds no smaller one.
func fewestLosses(holders [][]fsm.NodeNum, own, from, more int, lost []fsm.NodeNum, best int) int {
	if more == 0 || len(lost) >= best {
		return min(best, len(lost))
	}
	for i := from; i < len(holders); i++ {
		if i == own {
			continue
		}
		also := lost
		for _, num := range holders[i] {
			if !slices.Contains(also, num) {
				also = append(also, num)
			}
		}
		best = fewestLosses(holders, own, i+1, more-1, also, best)
	}
	return best
}

// RacksNamed tells whether these nodes are on several named racks.
func RacksNamed(nodes []fsm.Node) bool {
	first := ""
	return slices.ContainsFunc(nodes, func(n fsm.Node) bool {
		if n.Service != fsm.InService || n.Rack == "" {
			return false
		}
		if first == "" {
			first = n.Rack
		}
		return n.Rack != first
	})
}

// spansRacks tells whether stripes with a parity are to survive the loss of a rack.
func (f *fleet) spansRacks(parity uint8) bool {
	spans, known := f.spans[parity]
	if known {
		return spans
	}
	nodes := plan.NodeRows(slices.DeleteFunc(slices.Clone(f.view.Nodes), func(n plan.Node) bool { return !n.InService() || n.Absent() }))
	if f.spans == nil {
		f.spans = make(map[uint8]bool)
	}
	sizes := make(capacity.Racks)
	for i := range nodes {
		sizes.Add(nodes[i].Rack, nodes[i].Capacity)
	}
	f.spans[parity] = RacksNamed(nodes) && sizes.CanSpan(dfs.MaxDataShards, int(parity))
	return f.spans[parity]
}

// MassLossIn is Report.MassLoss without a survey.
func MassLossIn(view View) bool { return newFleet(&view).massLoss() }

// standing is the health of a stripe: which nodes hold each shard, and whether they are badly placed.
type standing struct {
	stripe        *fsm.Stripe // that this describes
	shards        []fsm.Chunk
	live, serving [][]fsm.NodeNum // of each shard
	expected      [][]fsm.NodeNum // serving, and those that are down for maintenance; nil if no node is in maintenance
	lost          []fsm.NodeNum   // that are down, and hold a shard that has no live replica
	crowded       bool            // to lose one rack would lose more shards than the parity makes up for

	// These are set only if the stripe may have pairs; see evaluatePairs.
	paired                bool // it has some, or is to get some
	sharing               int  // shards that may share a disk with another
	onOneDisk, overloaded []fsm.NodeNum
}

// standingOf computes the health of a stripe. It caches the last result, because the chunks of a stripe mostly
// follow each other in a scan.
func (f *fleet) standingOf(stripe *fsm.Stripe) *standing {
	if f.last != nil && f.last.stripe == stripe {
		return f.last
	}
	s := &standing{stripe: stripe, shards: f.view.Shards(stripe)}
	var confined []fsm.NodeNum // a holder of each shard that is on one rack only
	for i := range s.shards {
		p := Problem{Chunk: s.shards[i]}
		if p.Live, p.Serving = p.Chunk.Replicas, p.Chunk.Replicas; !f.allServing(p.Live) {
			p.Serving = nil
			f.split(&p, nil)
		}
		if s.live, s.serving = append(s.live, p.Live), append(s.serving, p.Serving); len(p.Live) == 0 {
			s.lost = append(s.lost, p.Lost...)
		}
		if f.expected {
			s.expected = append(s.expected, slices.Concat(p.Serving, f.awaited(p.Lost)))
		}
		if f.spansRacks(stripe.Parity) && f.spread(p.Live) == 1 {
			confined = append(confined, p.Live[0])
		}
	}
	for _, num := range confined {
		others := slices.DeleteFunc(slices.Clone(confined), func(other fsm.NodeNum) bool { return f.node(other).Rack == f.node(num).Rack })
		s.crowded = s.crowded || len(confined)-len(others) > int(stripe.Parity)
	}
	if f.view.Pairs.Protect(stripe) {
		f.evaluatePairs(s)
	}
	f.last = s
	return s
}

// evaluateCoded evaluates a chunk by the margin that its stripe gives it, not by its replicas alone.
func (f *fleet) evaluateCoded(p *Problem) {
	s := f.standingOf(p.Stripe)
	index, parity := slices.Index(p.Stripe.Data, p.Chunk.ID), int(p.Stripe.Parity)
	if index < 0 { // parity, which no file has
		return
	}
	goal, sealed := p.Wanted-1, p.Stripe.Phase == fsm.Sealed // goal is the margin that the chunk should have
	if sealed {
		goal = max(goal, parity)
	}
	p.Margin, p.Kind = Margin(s.live, index, parity), 0 // Kind 0: no problem, unless found below
	shardMargin := p.Margin                             // with pairs, it counts lost shards instead of lost nodes
	if f.view.Pairs.Protect(p.Stripe) {
		shardMargin = max(p.Margin, plan.ShardMargin(s.live, p.Stripe.Parity))
	}
	p.DiskMargin = max(p.Margin, shardMargin-s.sharing)
	switch {
	case p.Margin < 0:
		p.Kind = Missing
	case shardMargin < goal: // too few shards are left
		p.Kind = Under
	case !s.allServing() && f.shardMargin(s.serving, index, p.Stripe) < goal: // too few without the draining nodes
		p.Kind = Draining
	case p.Margin < goal && len(s.onOneDisk)+len(s.overloaded) > 0: // enough shards, but crowded together
		p.Kind = Misplaced
		p.OnOneDisk, p.Overloaded = s.onOneDisk, s.overloaded
	case p.DiskMargin < goal: // shards may share a disk
		p.Kind = Under
	case sealed && s.crowded: // the loss of one rack would be too much
		p.Kind = Misplaced
	case p.excess():
		p.Kind = Over
	}
	p.Delayed = p.Kind == Under && shardMargin > 0 && s.expected != nil && f.shardMargin(s.expected, index, p.Stripe) >= goal
	if p.Kind > Over { // any problem but a surplus
		p.Lost = slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.Lost, s.lost))))
	}
	// The repair will place a shard, not a further replica, so note the nodes that cannot take one.
	if p.Kind > Over && sealed && p.Wanted <= parity+1 {
		p.siblings, p.paired = s.withoutFreeSlot(), s.paired
	}
}

func (s *standing) allServing() bool {
	return slices.EqualFunc(s.live, s.serving, func(live, serving []fsm.NodeNum) bool { return len(live) == len(serving) })
}

// saved returns how many bytes less a coded chunk takes than its replicas would. The shards that no
// file uses are charged to the first that one does.
func (f *fleet) saved(p *Problem) int64 {
	bytes := p.Chunk.Size * int64(p.Wanted-len(p.Chunk.Replicas))
	shards := f.standingOf(p.Stripe).shards
	if first := slices.IndexFunc(shards, func(c fsm.Chunk) bool { return c.Refs > 0 }); first < 0 || shards[first].ID != p.Chunk.ID {
		return bytes
	}
	for _, c := range shards {
		if c.Refs == 0 {
			bytes -= c.Size * int64(len(c.Replicas))
		}
	}
	return bytes
}
