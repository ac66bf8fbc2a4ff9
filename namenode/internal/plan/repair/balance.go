package repair

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

const (
	// Balancing starts when a node's fill differs from the mean by more than startTolerance of it, and stops
	// when none differs by more than stopTolerance. At a mean of 50%, it starts outside 45% to 55%.
	startTolerance = 0.10
	stopTolerance  = 0.05
	// These bound the moves whose surplus replica has not been trimmed yet: in batches (see Limits), and in chunks.
	maxMoveBatches = 256
	maxMovedChunks = 1 << 15
)

// Balancer decides which chunks are to move, so that the DataNodes are equally
// full. It only plans copies: when one has been made there is a replica too
// many, and the trim takes it from the fullest node. Not safe for concurrent use.
type Balancer struct {
	slack  int64                 // bytes
	active bool                  // balancing has started, and has not reached stopTolerance yet
	excess int64                 // bytes above the mean fill on the fuller nodes, at the last refresh
	moves  map[dfs.ChunkID]*Copy // issued, until the surplus is gone
}

// NewBalancer returns a Balancer that leaves nodes alone which are off by no more than
// slack bytes.
func NewBalancer(slack int64) *Balancer {
	return &Balancer{slack: slack, moves: make(map[dfs.ChunkID]*Copy)}
}

// Imbalance is the nodes that are fuller than the mean and those that are
// emptier.
type Imbalance struct{ full, empty map[fsm.NodeNum]bool }

// lackedByEmpty tells whether an emptier node holds none of the replicas.
func (i *Imbalance) lackedByEmpty(holders []fsm.NodeNum) bool {
	held := 0
	for _, num := range holders {
		if i.empty[num] {
			held++
		}
	}
	return held < len(i.empty)
}

// Moving returns how many moves are unfinished.
func (b *Balancer) Moving() int { return len(b.moves) }

// Excess is how many bytes are still to be moved, 0 while none are moving.
func (b *Balancer) Excess() int64 {
	if !b.active || len(b.moves) == 0 {
		return 0
	}
	return b.excess
}

// Look updates the Balancer from a view, and returns what there is to balance, or nil.
func (b *Balancer) Look(view View) *Imbalance {
	s := b.refresh(view)
	if s == nil || !b.active {
		return nil
	}
	imbalance := &Imbalance{make(map[fsm.NodeNum]bool), make(map[fsm.NodeNum]bool)}
	for _, num := range s.nodes {
		switch deviation := s.deviation(num); {
		case deviation > 0:
			imbalance.full[num] = true
		case deviation < 0:
			imbalance.empty[num] = true
		}
	}
	return imbalance
}

// PlanMoves returns the copies to be issued now. v.Report must come from a survey whose View had the Imbalance
// from Look. PlanMoves does nothing as long as there is something that can be repaired.
func (b *Balancer) PlanMoves(v *TrimView, limits Limits, random *rand.Rand) []Copy {
	report := v.Report
	s := b.refresh(v.View)
	if s == nil || !b.active {
		return nil
	}
	// Excess replicas that no known move explains are trimmed first: they may be the moves of an earlier leader.
	otherSurplus := report.Over > int64(len(b.moves))
	if report.Missing > 0 || report.MassLoss() || otherSurplus {
		return nil
	}
	if report.Under+report.Draining > 0 && !waitsForSpace(report, v.Nodes, random) {
		return nil
	}
	p := &movePlanner{
		planner: newPlanner(v.Nodes, v.Pending, limits, random), fills: s, view: v, fleet: newFleet(&v.View), moves: b.moves,
		tried: make(map[fsm.NodeNum]int),
	}
	var plan []Copy
	cost := 0
	for _, c := range b.moves {
		cost += dfs.CostOf(c.Chunk.Size)
	}
	belowMoveLimits := func() bool { return cost/dfs.BatchCost < maxMoveBatches && len(b.moves) < maxMovedChunks }
	for !p.full() && p.hasTarget() && belowMoveLimits() {
		c, ok := p.next()
		if !ok {
			break
		}
		b.moves[c.Chunk.ID] = &c
		cost += dfs.CostOf(c.Chunk.Size)
		plan = append(plan, c)
	}
	return plan
}

// waitsForSpace tells whether the report lists chunks that lack a replica, and all of them wait for a full node.
// Moves may free space there.
func waitsForSpace(report *Report, nodes []plan.Node, random *rand.Rand) (waits bool) {
	for i := range report.Problems {
		if p := &report.Problems[i]; p.Kind == Under || p.Kind == Draining {
			if OutlookOf(p, nodes, random) != NoSpace {
				return false
			}
			waits = true
		}
	}
	return waits
}

// refresh forgets finished moves, updates b.active and b.excess, and returns the fills of all DataNodes in service
// that take commands. It returns nil, which pauses balancing, when one of them is not up or none has any space.
func (b *Balancer) refresh(view View) *fills {
	f := newFleet(&view)
	b.settle(f, &view)
	s := &fills{loads: newLoads(view.Nodes, view.Pending), slack: b.slack}
	for id, move := range b.moves {
		if len(view.doomed(id)) == 0 { // otherwise newLoads has subtracted it already
			s.loads.add(move.From, -move.Chunk.Size)
		}
	}
	var used, total int64
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if !n.InService() || !n.TakesCommands() || n.Gone(view.Now) {
			continue
		}
		if n.State() != plan.Up {
			return nil
		}
		s.nodes = append(s.nodes, n.Num)
		used += s.loads[n.Num].used
		total += s.loads[n.Num].total
	}
	if total <= 0 {
		return nil
	}
	s.mean = float64(used) / float64(total)
	tolerance := startTolerance
	if b.active {
		tolerance = stopTolerance
	}
	b.active = slices.ContainsFunc(s.nodes, func(num fsm.NodeNum) bool { return s.outOfBalance(num, tolerance) })
	b.excess = 0
	for _, num := range s.nodes {
		b.excess += int64(max(0, s.deviation(num)))
	}
	return s
}

// settle forgets the moves that are finished, and those that have failed.
func (b *Balancer) settle(f *fleet, view *View) {
	if len(b.moves) == 0 {
		return
	}
	copying := targetsOf(view.Pending)
	for id, move := range b.moves {
		chunk, known := view.Chunk(id)
		p := Problem{Chunk: chunk, Wanted: move.Wanted}
		f.evaluate(&p)
		arrived := slices.Contains(p.Live, move.Target)
		coming := slices.Contains(copying[id].ongoing, move.Target)
		deleted := !known || chunk.Refs == 0
		finished := arrived && len(p.Live) <= p.Wanted // the surplus is trimmed
		failed := !arrived && !coming
		if deleted || finished || failed {
			delete(b.moves, id)
		}
	}
}

// fills compares how full the nodes are with their mean.
type fills struct {
	nodes []fsm.NodeNum
	loads loads
	mean  float64 // used fraction of the space of all of them together
	slack int64
}

// deviation is how many bytes a node has more than it would at the mean fill; negative for an emptier node.
func (s *fills) deviation(num fsm.NodeNum) float64 {
	return float64(s.loads[num].used) - s.mean*float64(s.loads[num].total)
}

// outOfBalance tells whether a node's deviation, up or down, exceeds both the slack and the fraction tolerance of
// the bytes that the node would have at the mean fill.
func (s *fills) outOfBalance(num fsm.NodeNum, tolerance float64) bool {
	d := max(s.deviation(num), -s.deviation(num))
	return d > float64(s.slack) && d > tolerance*s.mean*float64(s.loads[num].total)
}

// movePlanner chooses the moves of one call of PlanMoves.
type movePlanner struct {
	*planner
	fills *fills
	view  *TrimView
	fleet *fleet
	moves map[dfs.ChunkID]*Copy
	tried map[fsm.NodeNum]int // for each node, the index of the next chunk to try in Report.Movable
}

// hasTarget tells whether one of the emptier nodes can take another chunk now.
func (p *movePlanner) hasTarget() bool {
	return slices.ContainsFunc(p.fills.nodes, func(num fsm.NodeNum) bool {
		return p.fills.deviation(num) < 0 && p.nodes[p.at[num]].Takes(1)
	})
}

// next plans a move from the fullest node it can be made from, and charges it to the limits and the fills.
func (p *movePlanner) next() (Copy, bool) {
	ranked := slices.SortedFunc(slices.Values(p.fills.nodes), func(a, b fsm.NodeNum) int {
		return cmp.Compare(p.fills.loads.fill(b), p.fills.loads.fill(a))
	})
	for _, from := range ranked {
		if p.fills.deviation(from) <= 0 {
			continue
		}
		movable := p.view.Report.Movable[from]
		for p.tried[from] < len(movable) {
			problem := movable[p.tried[from]]
			p.tried[from]++
			if c, ok := p.move(&problem, from, ranked); ok {
				p.account(&c)
				p.reserve(&c)
				p.fills.loads.add(c.Target, c.Chunk.Size)
				p.fills.loads.add(from, -c.Chunk.Size)
				return c, true
			}
		}
	}
	return Copy{}, false
}

// move plans to move a chunk off the node from, to the emptiest node that suits. ranked has the fullest node first.
func (p *movePlanner) move(problem *Problem, from fsm.NodeNum, ranked []fsm.NodeNum) (Copy, bool) {
	if !p.untouched(problem) {
		return Copy{}, false
	}
	sources := p.rank(problem)
	if p.batchesOverLimit(sources[0]) > 0 { // even the best source is busy
		return Copy{}, false
	}
	for _, to := range slices.Backward(ranked) {
		if p.fills.deviation(to) >= 0 {
			continue
		}
		node := &p.nodes[p.at[to]]
		if node.Takes(problem.Chunk.Size) && !slices.Contains(problem.Live, to) && p.helps(problem, from, to) {
			return Copy{Chunk: problem.Chunk, From: from, Wanted: problem.Wanted, Target: to, Sources: sources}, true
		}
	}
	return Copy{}, false
}

// untouched tells whether the chunk is still as the survey found it, and
// nothing is being done with it. It evaluates the problem anew.
func (p *movePlanner) untouched(problem *Problem) bool {
	if p.moves[problem.Chunk.ID] != nil {
		return false
	}
	chunk, known := p.view.Chunk(problem.Chunk.ID)
	if !known || chunk.Refs == 0 || !slices.Equal(chunk.Replicas, problem.Chunk.Replicas) {
		return false
	}
	if _, busy := p.copies[chunk.ID]; busy {
		return false
	}
	p.fleet.evaluate(problem)
	return problem.Kind == noProblem && problem.Stripe == nil
}

// helps tells whether a move makes the nodes more equally full, and whether the trim afterwards will remove the
// replica on from. The trim keeps the chunk on as many racks as it can, so an accepted move does too.
func (p *movePlanner) helps(problem *Problem, from, to fsm.NodeNum) bool {
	size := problem.Chunk.Size
	if !p.fills.outOfBalance(from, stopTolerance) && !p.fills.outOfBalance(to, stopTolerance) {
		return false
	}
	if p.fills.deviation(from)-float64(size) < p.fills.deviation(to)+float64(size) { // the move would overshoot
		return false
	}
	// Simulate the copy, and see which replica the trim would choose.
	holders := append(slices.Clone(problem.Live), to)
	p.fills.loads.add(to, size)
	victim := p.fleet.leastNeeded(holders, p.fills.loads)
	p.fills.loads.add(to, -size)
	return victim == from
}
