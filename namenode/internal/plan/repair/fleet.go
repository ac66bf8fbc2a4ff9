package repair

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// fleet is the DataNodes of a view, against which the replicas of chunks are evaluated. doc.go has the terms.
type fleet struct {
	nodes       map[fsm.NodeNum]*plan.Node
	maintenance bool // some node is in maintenance
	racks       int  // how many racks have a live node in service, and so could hold replicas
	inService   int  // how many nodes are in service, without those that are gone
	down        int  // how many of inService are down, and not in maintenance

	view  *View
	spans map[uint8]bool // caches spansRacks
	last  *stripeHealth  // caches healthOf
}

func newFleet(view *View) *fleet {
	f := &fleet{nodes: make(map[fsm.NodeNum]*plan.Node, len(view.Nodes)), view: view}
	racks := make(map[string]bool)
	replaced := 0
	for i := range view.Nodes {
		n := &view.Nodes[i]
		f.nodes[n.Num] = n
		if n.Expected {
			f.maintenance = true
		}
		if !n.InService() || n.Gone(view.Now) {
			continue
		}
		f.inService++
		switch {
		case n.Live():
			racks[n.Rack] = true
		case n.State() == plan.Down: // a node in maintenance is no sign of a partition
			f.down++
			if n.Replaced {
				replaced++
			}
		}
	}
	f.racks = len(racks)
	if replaced == f.down { // all down nodes were replaced, so nobody expects them back
		f.inService -= replaced
		f.down = 0
	}
	return f
}

// node returns the DataNode with a number. For an unknown number it returns a zero node, which is not live.
func (f *fleet) node(num fsm.NodeNum) *plan.Node {
	if n := f.nodes[num]; n != nil {
		return n
	}
	return new(plan.Node)
}

// awaited returns the nodes of nums that are down for maintenance.
func (f *fleet) awaited(nums []fsm.NodeNum) (awaited []fsm.NodeNum) {
	for _, num := range nums {
		if f.node(num).State() == plan.Maintenance {
			awaited = append(awaited, num)
		}
	}
	return awaited
}

// massLoss tells whether a partition is assumed: at least two nodes are down, and more than a third of all.
func massLoss(down, inService int) bool { return down >= 2 && 3*down > inService }

func (f *fleet) massLoss() bool { return massLoss(f.down, f.inService) }

// evaluate fills in a Problem from its Chunk and Wanted: where the replicas are, the margins, and what is wrong.
// It overwrites the results of an earlier evaluation.
func (f *fleet) evaluate(p *Problem) {
	p.Live, p.Lost, p.Serving, p.Doomed = nil, nil, nil, nil
	doomed := f.view.doomed(p.Chunk.ID)
	if len(doomed) == 0 && f.allServing(p.Chunk.Replicas) {
		p.Live, p.Serving = p.Chunk.Replicas, p.Chunk.Replicas // shared with the state, which never changes it
	} else {
		f.split(p, doomed)
	}
	// First evaluate the chunk by its replicas alone, as a stripe of one shard without parity.
	p.Kind = f.kind(p)
	p.Margin = Margin([][]fsm.NodeNum{p.Live}, 0, 0)
	if len(p.Doomed) > 0 { // doomed replicas keep the chunk readable, but add nothing to its margin
		p.Margin = max(0, p.lasting()-1)
	}
	p.DiskMargin = p.Margin
	p.expected = len(f.awaited(p.Lost))
	p.Delayed = p.Kind == Under && p.canWait(0) // 0: with no further copies

	p.Stripe, p.siblings, p.OnOneDisk, p.Overloaded, p.paired = nil, nil, nil, nil, false
	if f.view.Stripe != nil { // the cluster has stripes
		p.Stripe = f.view.Stripe(p.Chunk.ID)
	}
	if p.Coded() {
		f.evaluateCoded(p)
	}
}

func (f *fleet) allServing(replicas []fsm.NodeNum) bool {
	for _, num := range replicas {
		if !f.node(num).Serving() {
			return false
		}
	}
	return true
}

// split sorts the replicas of p's chunk into Live and Lost, and the live ones further into Doomed and Serving.
// A suspect node counts as live, since it is only slow so far.
func (f *fleet) split(p *Problem, doomed []fsm.NodeNum) {
	p.Live = make([]fsm.NodeNum, 0, len(p.Chunk.Replicas))
	for _, num := range p.Chunk.Replicas {
		switch n := f.node(num); {
		case n.Live():
			p.Live = append(p.Live, num)
		case n.URL != "": // a replica on a node without an address was never readable, and is ignored
			p.Lost = append(p.Lost, num)
		}
	}
	for _, num := range p.Live {
		switch {
		case slices.Contains(doomed, num):
			p.Doomed = append(p.Doomed, num)
		case f.node(num).InService():
			p.Serving = append(p.Serving, num)
		}
	}
}

// kind returns the worst problem of a chunk by its replicas alone, or noProblem.
func (f *fleet) kind(p *Problem) Kind {
	switch {
	case len(p.Live) == 0 && p.Wanted > 0:
		return Missing
	case p.lasting() < p.Wanted:
		return Under
	case len(p.Serving) < p.Wanted:
		return Draining
	case f.countRacks(p.Serving) < min(p.Wanted, f.racks):
		return Misplaced
	case len(p.Live) > p.Wanted:
		return Over
	}
	return noProblem
}

// countRacks counts the racks of the nodes.
func (f *fleet) countRacks(nums []fsm.NodeNum) int {
	count := 0
	for i, num := range nums {
		if !f.onRackOf(nums[:i], num) {
			count++
		}
	}
	return count
}

// onRackOf tells whether one of the nodes is on the rack of num.
func (f *fleet) onRackOf(nums []fsm.NodeNum, num fsm.NodeNum) bool {
	rack := f.node(num).Rack
	return slices.ContainsFunc(nums, func(other fsm.NodeNum) bool { return f.node(other).Rack == rack })
}
