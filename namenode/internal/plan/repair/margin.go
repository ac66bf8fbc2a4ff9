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
// unreadable; -1 when it is already. holders lists the live nodes of each shard of the chunk's stripe, index is the
// chunk's position in holders, and parity is the number of parity shards. A chunk that has only replicas is
// a stripe of one shard.
//
// The chunk is unreadable when it is lost together with parity other shards. So a 4+2 stripe on six DataNodes
// has the margin 2, and so has a chunk with three replicas.
func Margin(holders [][]fsm.NodeNum, index, parity int) int {
	if parity == 0 {
		return len(holders[index]) - 1
	}
	lost := append(make([]fsm.NodeNum, 0, 32), holders[index]...) // with room for the search to append
	return fewestLosses(holders, index, 0, parity, lost, math.MaxInt) - 1
}

// fewestLosses returns the size of the smallest set of nodes that includes lost and all holders of shardsToLose
// further shards, or best if no set is smaller than that. It tries every choice of shards from holders[first:],
// except ownShard.
func fewestLosses(holders [][]fsm.NodeNum, ownShard, first, shardsToLose int, lost []fsm.NodeNum, best int) int {
	if shardsToLose == 0 || len(lost) >= best {
		return min(best, len(lost))
	}
	for i := first; i < len(holders); i++ {
		if i == ownShard {
			continue
		}
		union := lost // of lost and holders[i]
		for _, num := range holders[i] {
			if !slices.Contains(union, num) {
				union = append(union, num)
			}
		}
		best = fewestLosses(holders, ownShard, i+1, shardsToLose-1, union, best)
	}
	return best
}

// RacksNamed tells whether the nodes that are in service lie on at least two named racks.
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
	unavailable := func(n plan.Node) bool { return !n.InService() || n.Absent() }
	nodes := plan.NodeRows(slices.DeleteFunc(slices.Clone(f.view.Nodes), unavailable))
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

// stripeHealth says which nodes hold each shard of a stripe, and whether the shards are badly placed.
type stripeHealth struct {
	stripe        *fsm.Stripe // that this describes
	shards        []fsm.Chunk
	live, serving [][]fsm.NodeNum // by shard: its live holders, and those of them that are in service
	expected      [][]fsm.NodeNum // serving, plus the holders that are down for maintenance; nil without maintenance
	lost          []fsm.NodeNum   // the nodes that are down, and hold a shard that has no live replica
	crowded       bool            // to lose one rack would lose more shards than the parity makes up for

	// These are set only if the stripe may have pairs; see evaluatePairs.
	paired                bool // it has some, or is to get some
	sharing               int  // shards that may share a disk with another
	onOneDisk, overloaded []fsm.NodeNum
}

// healthOf computes the health of a stripe. It caches the last result, because the chunks of a stripe mostly
// follow each other in a scan.
func (f *fleet) healthOf(stripe *fsm.Stripe) *stripeHealth {
	if f.last != nil && f.last.stripe == stripe {
		return f.last
	}
	s := &stripeHealth{stripe: stripe, shards: f.view.Shards(stripe)}
	var confined []fsm.NodeNum // a holder of each shard that is on one rack only
	for i := range s.shards {
		p := Problem{Chunk: s.shards[i]}
		if f.allServing(p.Chunk.Replicas) {
			p.Live, p.Serving = p.Chunk.Replicas, p.Chunk.Replicas
		} else {
			f.split(&p, nil) // nil: no replica counts as doomed
		}
		s.live = append(s.live, p.Live)
		s.serving = append(s.serving, p.Serving)
		if len(p.Live) == 0 {
			s.lost = append(s.lost, p.Lost...)
		}
		if f.maintenance {
			s.expected = append(s.expected, slices.Concat(p.Serving, f.awaited(p.Lost)))
		}
		if f.spansRacks(stripe.Parity) && f.countRacks(p.Live) == 1 {
			confined = append(confined, p.Live[0])
		}
	}
	for _, num := range confined {
		elsewhere := func(other fsm.NodeNum) bool { return f.node(other).Rack != f.node(num).Rack }
		if onRack := slices.DeleteFunc(slices.Clone(confined), elsewhere); len(onRack) > int(stripe.Parity) {
			s.crowded = true
		}
	}
	if f.view.Pairs.Protect(stripe) {
		f.evaluatePairs(s)
	}
	f.last = s
	return s
}

// evaluateCoded evaluates a chunk by the margin that its stripe gives it, not by its replicas alone.
func (f *fleet) evaluateCoded(p *Problem) {
	s := f.healthOf(p.Stripe)
	index, parity := slices.Index(p.Stripe.Data, p.Chunk.ID), int(p.Stripe.Parity)
	if index < 0 { // parity, which no file has
		return
	}
	sealed := p.Stripe.Phase == fsm.Sealed
	goal := p.Wanted - 1 // the margin that the chunk should have
	if sealed {
		goal = max(goal, parity)
	}
	// There are three margins, which differ only with pairs. Margin counts losses of nodes, shardMargin losses of
	// shards, and DiskMargin losses of disks: it is shardMargin less the shards that may share a disk.
	p.Margin = Margin(s.live, index, parity)
	shardMargin := p.Margin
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
	default:
		p.Kind = noProblem
	}
	// The repair can wait if the chunk has a margin, and the nodes in maintenance will bring back the rest.
	mayWait := p.Kind == Under && shardMargin > 0 && s.expected != nil
	p.Delayed = mayWait && f.shardMargin(s.expected, index, p.Stripe) >= goal
	if p.Kind <= Over { // nothing to repair
		return
	}
	p.Lost = slices.Concat(p.Lost, s.lost)
	p.Lost = slices.Compact(slices.Sorted(slices.Values(p.Lost)))
	// If the code protects the chunk enough, the repair places a shard and not a replica. Note who cannot take one.
	if sealed && p.Wanted <= parity+1 {
		p.siblings, p.paired = s.withoutFreeSlot(), s.paired
	}
}

func (s *stripeHealth) allServing() bool {
	return slices.EqualFunc(s.live, s.serving, func(live, serving []fsm.NodeNum) bool { return len(live) == len(serving) })
}

// saved returns how many bytes less a coded chunk takes than its replicas would. The shards that no
// file uses, parity and deleted chunks, are charged to the stripe's first chunk in use.
func (f *fleet) saved(p *Problem) int64 {
	bytes := p.Chunk.Size * int64(p.Wanted-len(p.Chunk.Replicas))
	shards := f.healthOf(p.Stripe).shards
	first := slices.IndexFunc(shards, func(c fsm.Chunk) bool { return c.Refs > 0 })
	if first < 0 || shards[first].ID != p.Chunk.ID {
		return bytes
	}
	for _, c := range shards {
		if c.Refs == 0 {
			bytes -= c.Size * int64(len(c.Replicas))
		}
	}
	return bytes
}
