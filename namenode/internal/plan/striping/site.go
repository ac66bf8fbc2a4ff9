package striping

import (
	"cmp"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/capacity"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
	"github.com/dfs-go/dfs-go/namenode/internal/plan/repair"
)

// View is a state that does not change, and what only the leader knows.
type View struct {
	State   *fsm.State
	Time    time.Time             // the cluster's; zero means that of State
	Nodes   []plan.Node           // InFlight is without the shards, which the planner counts itself
	Garbage map[fsm.NodeNum]int64 // bytes of garbage, which are deleted as a node fills up
	Pairs   plan.PairView

	Partition bool   // so many nodes are down that most are expected back
	NewLeader bool   // the leader is new, and nodes that are down may be about to show up
	Repairing bool   // replicas are being made for chunks that lack them
	NoBalance bool   // shards stay where they are, however full their nodes become; pairs are still split
	Outdated  bool   // a replication has changed since the scan began
	Trouble   string // why encoding keeps failing, if it does
}

// age returns how long ago something happened. A time in the future, which occurs after the cluster's time was set
// back, counts by its distance from now.
func (v *View) age(then time.Time) time.Duration {
	return cmp.Or(v.Time, v.State.Clock()).Sub(then).Abs()
}

// node is the planner's own copy of a DataNode, with its space as it will be when the planned work is done.
type node struct {
	plan.Node
	counts bool // it counts for the width of codes: it is in service, and up or expected back

	lastingPairs bool  // pairs may stay on it; see plan.PairView.Keeps
	slots        int   // as it has last reported them
	pairSpace    int64 // free bytes for pairs; see protocol.PairReport
}

// working tells whether the node can be given shards now, if it has space.
func (n *node) working() bool { return n.counts && n.Up() && !n.Failing }

// fill is the used fraction of the node's space, from 0 to 1.
func (n *node) fill() float64 {
	if n.Used+n.Free <= 0 {
		return 1 // a node without any space counts as full
	}
	return float64(n.Used) / float64(n.Used+n.Free)
}

// site is the DataNodes of a view. It works out which codes fit them, and where shards can go. doc.go explains
// slots and margins.
type site struct {
	*View
	all   []*node
	nodes map[fsm.NodeNum]*node

	spread *site // the same nodes, with the rack limit whatever it costs; see racks.go

	// Caches that measure fills, indexed by the parity. A width is the most shards that a stripe can have.
	limits                 [dfs.MaxParityShards + 1]int // the rack limit; 0 until it is computed
	widths, pairWidths     [dfs.MaxParityShards + 1]int // on the nodes that count, without and with pairs
	upWidths, upPairWidths [dfs.MaxParityShards + 1]int // on the working nodes, without and with pairs
}

func newSite(v *View) *site {
	s := &site{View: v, nodes: make(map[fsm.NodeNum]*node, len(v.Nodes))}
	for i := range v.Nodes {
		n := &node{Node: v.Nodes[i]}
		n.counts = n.InService() && n.URL != "" && n.TakesCommands() && !n.WrittenOff
		if !n.Reliable() { // in this package, Steady implies Reliable
			n.Steady = false
		}
		n.lastingPairs = v.Pairs.Keeps(n.Num)
		report := v.Pairs.Nodes[n.Num]
		n.slots, n.pairSpace = report.Slots, report.PairSpace
		s.all = append(s.all, n)
		s.nodes[n.Num] = n
	}
	s.spread = &site{View: v, all: s.all, nodes: s.nodes}
	s.spread.spread = s.spread // measure recognizes the spread site by this link to itself
	return s
}

// noLimit is more shards than a stripe has.
const noLimit = capacity.NoLimit

// measure computes, once for each parity, the rack limit and the widest stripes that the cluster can hold.
func (s *site) measure(parity uint8) {
	if s.limits[parity] != 0 { // already computed
		return
	}
	var counted []fsm.Node
	sizes := make(capacity.Racks)
	for _, n := range s.all {
		if n.counts {
			counted = append(counted, n.Node.Node)
			sizes.Add(n.Rack, n.Capacity)
		}
	}
	limit := noLimit
	alwaysSpread := s == s.spread
	if repair.RacksNamed(counted) && (alwaysSpread || sizes.CanSpan(dfs.MaxDataShards, int(parity))) {
		limit = int(parity)
	}
	s.limits[parity] = limit
	counts := func(n *node) bool { return n.counts }
	s.widths[parity] = s.width(limit, counts)
	s.upWidths[parity] = s.width(limit, (*node).working)
	s.pairWidths[parity] = s.pairWidth(limit, counts, (*node).keepsPairs)
	s.upPairWidths[parity] = s.pairWidth(limit, (*node).working, (*node).hasTwoSlots)
}

// width returns how many shards the nodes that pass a test can hold, with at most limit on a rack.
func (s *site) width(limit int, pass func(*node) bool) int {
	return s.pairWidth(limit, pass, func(*node) bool { return false })
}

// pairWidth is like width, except that a node for which paired is true holds two shards.
func (s *site) pairWidth(limit int, pass, paired func(*node) bool) (width int) {
	onRack := make(map[string]int)
	for _, n := range s.all {
		if !pass(n) {
			continue
		}
		slots := 1
		if paired(n) {
			slots = dfs.MaxShardsPerNode
		}
		slots = min(slots, limit-onRack[n.Rack])
		onRack[n.Rack] += slots
		width += slots
	}
	return width
}

func (s *site) rackLimit(parity uint8) int {
	s.measure(parity)
	return s.limits[parity]
}

// RackLimit returns how many shards of a new stripe with a parity one rack may hold.
func RackLimit(v *View, parity uint8) int { return newSite(v).rackLimit(parity) }

// fit returns what a redundancy becomes here: a code with as many data shards as there are slots for,
// or replicas that survive as much.
func (s *site) fit(r dfs.Redundancy) dfs.Redundancy {
	if r.Coded() {
		s.measure(r.Parity)
		r = s.narrowTo(r, s.widths[r.Parity], s.pairWidths[r.Parity])
	}
	return r
}

// canEncode tells whether enough nodes are up to make stripes of a code now.
func (s *site) canEncode(code dfs.Redundancy) bool {
	return !s.Partition && s.hasSlotsFor(code)
}

// hasSlotsFor tells whether the working nodes can hold a stripe of a code.
func (s *site) hasSlotsFor(code dfs.Redundancy) bool {
	s.measure(code.Parity)
	if s.makesPairs(code) {
		return s.upPairWidths[code.Parity] >= code.Width()
	}
	return s.upWidths[code.Parity] >= code.Width()
}

// filter returns, in a new slice, the nodes of nums that are known and pass a test.
func (s *site) filter(nums []fsm.NodeNum, pass func(*node) bool) []fsm.NodeNum {
	return slices.DeleteFunc(slices.Clone(nums), func(num fsm.NodeNum) bool { return s.nodes[num] == nil || !pass(s.nodes[num]) })
}

// holders returns for each shard its holders that pass a test, the emptiest first.
func (s *site) holders(shards []fsm.Chunk, pass func(*node) bool) [][]fsm.NodeNum {
	all := make([][]fsm.NodeNum, len(shards))
	for i := range shards {
		all[i] = s.filter(shards[i].Replicas, pass)
		slices.SortStableFunc(all[i], func(a, b fsm.NodeNum) int { return cmp.Compare(s.nodes[a].fill(), s.nodes[b].fill()) })
	}
	return all
}

// margin returns how many more losses the chunks of a stripe survive; it is negative if one is unreadable. Losses
// are counted in DataNodes (nodeMargin), or in disks for a stripe that may have pairs.
func (s *site) margin(stripe *fsm.Stripe, shards []fsm.Chunk) int {
	margin := s.nodeMargin(stripe, shards)
	if s.Pairs.Protect(stripe) {
		return max(margin, plan.ShardMargin(s.holders(shards, (*node).Live), stripe.Parity))
	}
	return margin
}

// nodeMargin returns the lowest margin of the chunks of a stripe that are in use.
func (s *site) nodeMargin(stripe *fsm.Stripe, shards []fsm.Chunk) int {
	live, lowest := s.holders(shards, (*node).Live), noLimit
	for i := range stripe.Data {
		if shards[i].Refs > 0 {
			lowest = min(lowest, repair.Margin(live, i, int(stripe.Parity)))
		}
	}
	return lowest
}

// count returns how many nodes pass a test.
func (s *site) count(pass func(*node) bool) (count int) {
	for _, n := range s.all {
		if pass(n) {
			count++
		}
	}
	return count
}
