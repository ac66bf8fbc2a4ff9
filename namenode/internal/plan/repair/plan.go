package repair

import (
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

const (
	// maxCountedDisks is the number of disks beyond which a DataNode's limits stop growing.
	maxCountedDisks = 16
	// maxNodeBatches is how many batches of the smallest chunks fit into a DataNode's queue.
	maxNodeBatches = 64
)

// Limits bound how many copies are under way at once, so that repair leaves
// disks and network to the clients. They count batches, of which a copy takes its
// share by dfs.CostOf. They are for DataNodes with one disk, and grow with the disks.
type Limits struct {
	PerTarget int
	PerSource int
	InCluster int
	// TargetBytes bounds what is on its way to one node: no further copy is
	// sent to a node that waits for so much. 0 for no bound.
	TargetBytes int64
}

// candidate is a chunk that is to get another replica.
type candidate struct {
	*Problem
	urgency         urgency
	ongoing, failed []fsm.NodeNum // the targets of its copies that are under way, and of those that failed
}

// urgency is by kind, and for chunks that lack replicas by how many there will
// be when the copies under way are done.
type urgency struct {
	kind  Kind
	count int
}

func (u urgency) compare(other urgency) int {
	if u.kind != other.kind {
		return int(other.kind) - int(u.kind)
	}
	return u.count - other.count
}

// planner chooses sources and targets for the copies of one step, within the Limits.
type planner struct {
	nodes   []plan.Node
	at      map[fsm.NodeNum]int // index into nodes
	copies  map[dfs.ChunkID]targets
	limits  Limits
	random  *rand.Rand
	targets map[fsm.NodeNum]int   // cost of the copies under way to each node
	bytes   map[fsm.NodeNum]int64 // of those
	sources map[fsm.NodeNum]int   // cost of the copies under way from each
	total   int                   // cost of all copies under way
	limited bool                  // some node is at its limit
}

func newPlanner(nodes []plan.Node, pending *commands.Pending, limits Limits, random *rand.Rand) *planner {
	p := &planner{
		nodes: slices.Clone(nodes), at: make(map[fsm.NodeNum]int, len(nodes)),
		copies: targetsOf(pending), limits: limits, random: random,
		targets: make(map[fsm.NodeNum]int), bytes: make(map[fsm.NodeNum]int64), sources: make(map[fsm.NodeNum]int),
	}
	disks := 0
	for i := range p.nodes {
		p.at[p.nodes[i].Num] = i
		disks += p.disksOf(p.nodes[i].Num)
	}
	if disks > len(nodes) { // the cluster's limit grows with the mean number of disks
		p.limits.InCluster = limits.InCluster * disks / len(nodes)
	}
	for c := range commands.WorkOf[*Copy](pending.Open) {
		p.account(c)
	}
	return p
}

func (p *planner) disksOf(num fsm.NodeNum) int {
	if i, known := p.at[num]; known {
		return min(max(1, p.nodes[i].Disks), maxCountedDisks)
	}
	return 1
}

// scaled returns a limit of batches for a node with all its disks.
func (p *planner) scaled(limit int, num fsm.NodeNum) int {
	return max(limit, min(limit*p.disksOf(num), maxNodeBatches))
}

// account counts a copy that is under way against the limits. A target that reaches its limit is marked as not
// writable in the planner's own copy of the nodes, so that placement skips it.
func (p *planner) account(c *Copy) {
	cost := dfs.CostOf(c.Chunk.Size)
	p.total += cost
	p.targets[c.Target] += cost
	p.bytes[c.Target] += c.Chunk.Size
	p.sources[c.Sources[0]] += cost
	mostBytes := p.limits.TargetBytes * int64(p.disksOf(c.Target))
	full := p.targets[c.Target]/dfs.BatchCost >= p.scaled(p.limits.PerTarget, c.Target) || mostBytes > 0 && p.bytes[c.Target] >= mostBytes
	if i, known := p.at[c.Target]; known && full {
		p.nodes[i].Writable = false
	}
	p.limited = p.limited || full || p.batchesOverLimit(c.Sources[0]) > 0
}

// batchesOverLimit returns by how many batches another one would put a source over its limit.
func (p *planner) batchesOverLimit(source fsm.NodeNum) int {
	return max(0, p.sources[source]/dfs.BatchCost+1-p.scaled(p.limits.PerSource, source))
}

// reserve takes the space for a new copy from its target.
func (p *planner) reserve(c *Copy) { p.nodes[p.at[c.Target]].InFlight += c.Chunk.Size }

// full tells whether nothing more can be issued, whatever the chunk.
func (p *planner) full() bool {
	return p.total/dfs.BatchCost >= p.limits.InCluster || !slices.ContainsFunc(p.nodes, func(n plan.Node) bool { return n.Takes(1) })
}

// candidate tells whether a chunk is to get another copy besides those under way. During a mass loss, only chunks
// with at most one replica left get one.
func (p *planner) candidate(problem *Problem, massLoss bool) (candidate, bool) {
	t := p.copies[problem.Chunk.ID]
	u, needed := urgencyOf(problem, len(t.ongoing))
	return candidate{problem, u, t.ongoing, t.failed}, needed && problem.copyable() && (!massLoss || u.kind == Under && u.count <= 1)
}

// urgencyOf tells how urgent another copy is besides the ongoing ones, and
// whether one is needed.
func urgencyOf(p *Problem, ongoing int) (urgency, bool) {
	switch {
	case p.standing()+ongoing < p.Wanted:
		return urgency{Under, p.standing() + ongoing}, !p.canWait(ongoing)
	case len(p.Serving)+ongoing < p.Wanted:
		return urgency{Draining, len(p.Serving) + ongoing}, true
	}
	return urgency{Misplaced, 0}, p.Kind == Misplaced && ongoing == 0
}

// choose picks the sources and the target of a copy. It fails if the best source is busy, or no target would help.
func (p *planner) choose(c candidate) (Copy, bool) {
	sources := p.rank(c.Problem)
	if p.batchesOverLimit(sources[0]) > 0 {
		return Copy{}, false
	}
	holders := slices.Concat(c.Serving, c.ongoing)
	target, ok := plan.PlaceAnother(p.nodes, c.Chunk.Size, holders, slices.Concat(c.Live, c.failed), p.random)
	if !ok && len(c.failed) > 0 { // better once more there than not at all
		target, ok = plan.PlaceAnother(p.nodes, c.Chunk.Size, holders, c.Live, p.random)
	}
	if ok && c.urgency.kind == Misplaced && sharesRack(p.nodes, target, holders) {
		return Copy{}, false // that would help nobody
	}
	return Copy{Chunk: c.Chunk, Kind: c.urgency.kind, Wanted: c.Wanted, Target: target, Sources: sources}, ok
}

// sharesRack tells whether one of the holders is on the target's rack.
func sharesRack(nodes []plan.Node, target fsm.NodeNum, holders []fsm.NodeNum) bool {
	at := slices.IndexFunc(nodes, func(n plan.Node) bool { return n.Num == target })
	return slices.ContainsFunc(nodes, func(n plan.Node) bool {
		return n.Rack == nodes[at].Rack && slices.Contains(holders, n.Num)
	})
}

// rank orders the nodes to copy a chunk from, the best first: nodes that are up, then suspect nodes, then nodes
// whose replica is being trimmed. Within each class, nodes at their limit come last. Among equals the first of
// the pipeline leads, since it may have the chunk in its page cache. The list is cut to what a command may name.
func (p *planner) rank(problem *Problem) []fsm.NodeNum {
	ranked := plan.ByLot(problem.Live, uint64(problem.Chunk.ID))
	penalty := func(num fsm.NodeNum) int {
		if slices.Contains(problem.Doomed, num) {
			return 2
		}
		if i, known := p.at[num]; known && p.nodes[i].Up() {
			return 0
		}
		return 1
	}
	slices.SortStableFunc(ranked, func(a, b fsm.NodeNum) int {
		if difference := penalty(a) - penalty(b); difference != 0 {
			return difference
		}
		return p.batchesOverLimit(a) - p.batchesOverLimit(b)
	})
	return ranked[:min(len(ranked), dfs.MaxReplication)]
}

// Outlook says whether a chunk that is to have another replica can get one.
type Outlook int

// The outlooks.
const (
	Possible Outlook = iota
	NoNode           // every eligible DataNode holds the chunk
	NoSpace          // those that do not hold it cannot take it
	NoRack           // those that can take it are on no other rack
)

// IsStuck tells whether a chunk waits for another DataNode, or for free space on one. A coded chunk
// that only has to leave a node does not: its stripe is re-encoded for the nodes that stay.
func IsStuck(p *Problem, nodes []plan.Node, random *rand.Rand) bool {
	if p.Kind == Draining && p.Coded() {
		return false
	}
	return OutlookOf(p, nodes, random) != Possible
}

// OutlookOf tells whether there is a node for another replica.
func OutlookOf(p *Problem, nodes []plan.Node, random *rand.Rand) Outlook {
	if len(p.OnOneDisk)+len(p.Overloaded) > 0 { // that takes no further node: shards move within one, or are re-encoded
		return Possible
	}
	holders, taken := p.Serving, slices.Concat(p.Live, p.siblings)
	if p.paired && p.Kind != Misplaced { // a holder of one shard may take a second
		holders, taken = nil, p.siblings
	}
	if target, ok := plan.PlaceAnother(nodes, p.Chunk.Size, holders, taken, random); ok {
		if p.Kind == Misplaced && sharesRack(nodes, target, holders) {
			return NoRack
		}
		return Possible
	}
	for i := range nodes {
		if n := &nodes[i]; n.Eligible() && !slices.Contains(taken, n.Num) {
			return NoSpace
		}
	}
	return NoNode
}
