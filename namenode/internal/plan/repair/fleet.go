package repair

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// fleet is the DataNodes of a view, against which the replicas of chunks are evaluated. doc.go has the terms.
type fleet struct {
	nodes     map[fsm.NodeNum]*plan.Node
	expected  bool // some node is in maintenance
	racks     int  // that replicas could be spread over
	inService int  // without those that are gone
	down      int  // of those

	view  *View
	spans map[uint8]bool // results of spansRacks
	last  *standing      // of the stripe that was evaluated last
}

func newFleet(view *View) *fleet {
	f := &fleet{nodes: make(map[fsm.NodeNum]*plan.Node, len(view.Nodes)), view: view}
	racks := make(map[string]bool)
	replaced := 0
	for i := range view.Nodes {
		n := &view.Nodes[i]
		f.nodes[n.Num] = n
		f.expected = f.expected || n.Expected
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
		f.inService, f.down = f.inService-replaced, 0
	}
	return f
}

// node returns a DataNode without an address for a number that is not known.
func (f *fleet) node(num fsm.NodeNum) *plan.Node {
	if n := f.nodes[num]; n != nil {
		return n
	}
	return new(plan.Node)
}

// awaited returns those of some nodes that are down, and in maintenance.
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

// evaluate finds out how the replicas of p's chunk stand and what is wrong with
// them, given how many are wanted.
func (f *fleet) evaluate(p *Problem) {
	p.Live, p.Lost, p.Serving, p.Doomed = nil, nil, nil, nil
	doomed := f.view.doomed(p.Chunk.ID)
	if len(doomed) == 0 && f.allServing(p.Chunk.Replicas) {
		p.Live, p.Serving = p.Chunk.Replicas, p.Chunk.Replicas // shared with the state, which never changes it
	} else {
		f.split(p, doomed)
	}
	// First evaluate the chunk by its replicas alone, as a stripe of one shard without parity.
	p.Kind, p.Margin, p.Stripe, p.siblings = f.kind(p), Margin([][]fsm.NodeNum{p.Live}, 0, 0), nil, nil
	if len(p.Doomed) > 0 { // they can still be read, but survive nothing
		p.Margin = max(0, p.standing()-1)
	}
	p.DiskMargin = p.Margin
	p.OnOneDisk, p.Overloaded, p.paired = nil, nil, false
	p.expected = len(f.awaited(p.Lost))
	p.Delayed = p.Kind == Under && p.canWait(0) // 0: with no further copies
	if f.view.Stripe == nil {                   // the cluster has no stripes
		return
	}
	if p.Stripe = f.view.Stripe(p.Chunk.ID); p.Coded() {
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
		case n.URL != "": // or nobody could ever read from it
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

// kind returns the worst problem of a chunk by its replicas alone, or 0 if it has none.
func (f *fleet) kind(p *Problem) Kind {
	switch {
	case len(p.Live) == 0 && p.Wanted > 0:
		return Missing
	case p.standing() < p.Wanted:
		return Under
	case len(p.Serving) < p.Wanted:
		return Draining
	case f.spread(p.Serving) < min(p.Wanted, f.racks):
		return Misplaced
	case len(p.Live) > p.Wanted:
		return Over
	}
	return 0
}

// spread counts the racks of the nodes.
func (f *fleet) spread(nums []fsm.NodeNum) int {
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
