package repair

import (
	"cmp"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/commands"
)

const (
	maxTrims          = 32      // batches of trims, as in Limits, that one node has at a time
	maxTrimsInCluster = 1 << 14 // pending trims; bounded because each is checked several times a second
)

// TrimView is a View with what the planning of trims and moves needs besides.
type TrimView struct {
	View
	Report *Report       // the result of Refresh
	Clock  time.Time     // of the leader, monotonic
	Delay  time.Duration // how long a surplus must have lasted before it is trimmed
}

// Obstacle is why no replica of a chunk with too many is being trimmed.
type Obstacle int

// The obstacles.
const (
	NoObstacle   Obstacle = iota
	BeingTrimmed          // on its way already
	Partition             // so many nodes are down that the rest is left alone
	Copying               // a copy of the chunk is under way
	Unresponsive          // a holder is suspect
	NoCommands            // a holder only knows the short heartbeat
	NoInventory           // a holder's reports and the state do not agree
	Unreported            // a holder has not reported its replica yet
	Unsteady              // a holder has just come, or was just started anew
)

// ObstacleTo returns a function that tells why a chunk's surplus is not being trimmed, and which nodes it waits for.
func ObstacleTo(v *TrimView) func(*Problem) (Obstacle, []fsm.NodeNum) {
	return newTrimPlanner(v).obstacle
}

type trimPlanner struct {
	*TrimView
	fleet   *fleet
	loads   loads
	copying map[dfs.ChunkID]targets
	victims map[fsm.NodeNum]int // by node: the cost (dfs.CostOf) of its pending trims
	count   int                 // how many trims are pending in all
}

func newTrimPlanner(v *TrimView) *trimPlanner {
	p := &trimPlanner{
		TrimView: v, fleet: newFleet(&v.View), loads: newLoads(v.Nodes, v.Pending),
		copying: targetsOf(v.Pending), victims: make(map[fsm.NodeNum]int),
	}
	for t := range commands.WorkOf[*Trim](v.Pending.Open) {
		p.account(t)
	}
	return p
}

// account counts a trim that is under way.
func (p *trimPlanner) account(t *Trim) {
	p.count++
	p.victims[t.Victim] += dfs.CostOf(t.Chunk.Size)
}

func (p *trimPlanner) full() bool { return p.count >= maxTrimsInCluster }

// obstacle returns why a chunk cannot be trimmed now, and the nodes that cause it. It ignores the trim delay.
func (p *trimPlanner) obstacle(problem *Problem) (Obstacle, []fsm.NodeNum) {
	switch {
	case len(problem.Doomed) > 0:
		return BeingTrimmed, problem.Doomed
	case p.fleet.massLoss():
		return Partition, nil
	}
	if coming := p.coming(problem); len(coming) > 0 {
		return Copying, coming
	}
	// Every live holder must pass every test. The first test that some fail names the obstacle.
	for _, test := range []struct {
		obstacle Obstacle
		passes   func(*plan.Node) bool
	}{
		{Unresponsive, (*plan.Node).Up},
		{NoCommands, (*plan.Node).TakesCommands},
		{NoInventory, (*plan.Node).Reliable},
		{Unreported, func(n *plan.Node) bool { return p.Reported(n.Num, problem.Chunk.ID) }},
		{Unsteady, func(n *plan.Node) bool { return n.Steady }},
	} {
		var nodes []fsm.NodeNum
		for _, num := range problem.Live {
			if !test.passes(p.fleet.node(num)) {
				nodes = append(nodes, num)
			}
		}
		if len(nodes) > 0 {
			return test.obstacle, nodes
		}
	}
	return NoObstacle, nil
}

// coming returns the nodes on which a copy of a chunk may still arrive. A copy that has failed may, too.
func (p *trimPlanner) coming(problem *Problem) []fsm.NodeNum {
	t := p.copying[problem.Chunk.ID]
	return slices.DeleteFunc(slices.Concat(t.ongoing, t.failed), func(num fsm.NodeNum) bool {
		return slices.Contains(problem.Chunk.Replicas, num)
	})
}

// choose plans a trim of the replica that is needed least. If that replica's node is at maxTrims, the trim waits,
// because any other victim would be a worse choice.
func (p *trimPlanner) choose(problem *Problem) (Trim, bool) {
	victim := p.fleet.leastNeeded(problem.Live, p.loads)
	if p.victims[victim]/dfs.BatchCost >= maxTrims {
		return Trim{}, false
	}
	trim := Trim{Chunk: problem.Chunk, Wanted: problem.Wanted, Victim: victim, Incarnation: p.fleet.node(victim).Incarnation}
	p.account(&trim)
	p.loads.add(victim, -problem.Chunk.Size)
	return trim, true
}

// leastNeeded returns the holder whose replica is needed least. It prefers, in this order: a draining node, a node
// whose removal leaves the chunk on the most racks, a flapping node, the fullest node.
func (f *fleet) leastNeeded(holders []fsm.NodeNum, loads loads) fsm.NodeNum {
	serving := make([]fsm.NodeNum, 0, len(holders))
	for _, num := range holders {
		if f.node(num).InService() {
			serving = append(serving, num)
		}
	}
	racksWithout := func(victim fsm.NodeNum) int {
		left := slices.DeleteFunc(slices.Clone(serving), func(num fsm.NodeNum) bool { return num == victim })
		return f.countRacks(left)
	}
	return slices.MaxFunc(holders, func(a, b fsm.NodeNum) int {
		return cmp.Or(
			oneIf(!f.node(a).InService())-oneIf(!f.node(b).InService()),
			racksWithout(a)-racksWithout(b),
			oneIf(f.node(a).Flapping)-oneIf(f.node(b).Flapping),
			cmp.Compare(loads.fill(a), loads.fill(b)),
		)
	})
}

func oneIf(b bool) int {
	if b {
		return 1
	}
	return 0
}
