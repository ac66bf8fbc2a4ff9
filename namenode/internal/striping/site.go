package striping

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/placement"
	"github.com/dfs-go/dfs-go/namenode/repair"
)

// nearFull is the share of a DataNode beyond which nothing is converted into a larger form. It is
// health.NearFullShare.
const nearFull = 0.85

// View is a state that does not change, and what only the leader knows.
type View struct {
	State   *fsm.State
	Targets []placement.Node     // where chunks may go
	Gone    func(*fsm.Node) bool // of a node that is down: stripes are re-encoded without it
	Steady  func(*fsm.Node) bool // it has not come, gone or restarted lately

	Partition bool   // so many nodes are down that most are expected back
	NewLeader bool   // the leader is new, and nodes that are down may be about to show up
	Repairing bool   // replicas are being made for chunks that lack them
	Outdated  bool   // a replication has changed since the scan began
	Trouble   string // why encoding keeps failing, if it does
}

// node is a DataNode, as it will be when what is planned is done.
type node struct {
	fsm.Node
	target placement.Node
	counts bool // for the width of codes: it is in service, and up or expected back
	steady bool
}

func (n *node) live() bool    { return n.URL != "" && n.Liveness != fsm.Down }
func (n *node) up() bool      { return n.URL != "" && n.Liveness == fsm.Up }
func (n *node) serving() bool { return n.live() && n.Service == fsm.InService }

func (n *node) fill() float64 {
	if n.Used+n.Free <= 0 {
		return 1
	}
	return float64(n.Used) / float64(n.Used+n.Free)
}

// site is the DataNodes of a view.
type site struct {
	*View
	all   []*node
	nodes map[fsm.NodeNum]*node
	racks bool // no rack may hold more shards of a stripe than it has parity

	widths, upWidths [dfs.MaxParityShards + 1]int // how many shards fit, by the parity: in the long run, and now
}

func newSite(v *View) *site {
	nodes := v.State.Nodes()
	s := &site{View: v, nodes: make(map[fsm.NodeNum]*node, len(nodes))}
	for i := range nodes {
		n := &node{Node: nodes[i]}
		n.counts = n.Service == fsm.InService && n.URL != "" && n.Incarnation > 0 && (n.Liveness != fsm.Down || !v.Gone(&n.Node))
		n.steady = n.up() && n.Inventoried && v.Steady(&n.Node)
		s.all, s.nodes[n.Num] = append(s.all, n), n
	}
	for _, target := range v.Targets {
		if n := s.nodes[fsm.NodeNum(target.Num)]; n != nil {
			n.target = target
		}
	}
	s.measure()
	return s
}

// measure finds out how wide stripes can be.
func (s *site) measure() {
	var counted []fsm.Node
	all, up := make(map[string]int), make(map[string]int) // by rack
	for _, n := range s.all {
		if n.counts {
			counted, all[n.Rack] = append(counted, n.Node), all[n.Rack]+1
			if n.up() {
				up[n.Rack]++
			}
		}
	}
	s.racks = repair.RacksNamed(counted)
	for parity := range s.widths {
		s.widths[parity], s.upWidths[parity] = 0, 0
		for rack := range all {
			s.widths[parity] += min(all[rack], s.rackLimit(uint8(parity)))
			s.upWidths[parity] += min(up[rack], s.rackLimit(uint8(parity)))
		}
	}
}

// noLimit is more shards than a stripe has.
const noLimit = 1 << 16

func (s *site) rackLimit(parity uint8) int {
	if s.racks {
		return int(parity)
	}
	return noLimit
}

// fit returns what a redundancy becomes here: a code with as many data shards as there is room for,
// or replicas that survive as much.
func (s *site) fit(r dfs.Redundancy) dfs.Redundancy {
	if r.Coded() {
		r.Data = uint8(max(1, min(int(r.Data), s.widths[r.Parity]-int(r.Parity))))
	}
	return r
}

// possible tells whether enough nodes are up to make stripes of a code now.
func (s *site) possible(code dfs.Redundancy) bool {
	return !s.Partition && s.upWidths[code.Parity] >= code.Width()
}

// those returns the nodes among some that are known and pass a test.
func (s *site) those(nums []fsm.NodeNum, pass func(*node) bool) []fsm.NodeNum {
	return slices.DeleteFunc(slices.Clone(nums), func(num fsm.NodeNum) bool { return s.nodes[num] == nil || !pass(s.nodes[num]) })
}

// holders returns for each shard its holders that pass a test, the emptiest first.
func (s *site) holders(shards []fsm.Chunk, pass func(*node) bool) [][]fsm.NodeNum {
	all := make([][]fsm.NodeNum, len(shards))
	for i := range shards {
		all[i] = s.those(shards[i].Replicas, pass)
		slices.SortStableFunc(all[i], func(a, b fsm.NodeNum) int { return cmp.Compare(s.nodes[a].fill(), s.nodes[b].fill()) })
	}
	return all
}

// margin returns the lowest of the chunks of a stripe that are in use.
func (s *site) margin(stripe *fsm.Stripe, shards []fsm.Chunk) int {
	live, lowest := s.holders(shards, (*node).live), noLimit
	for i := range stripe.Data {
		if shards[i].Refs > 0 {
			lowest = min(lowest, repair.Margin(live, i, int(stripe.Parity)))
		}
	}
	return lowest
}

// takers returns the nodes that can take a chunk, about the emptiest first: chance decides among
// those that are alike, so that one which keeps failing is not chosen for ever.
func (s *site) takers(size int64, random *rand.Rand) (nums []fsm.NodeNum) {
	const alike = 0.02
	rank := make(map[fsm.NodeNum]float64, len(s.all))
	for _, n := range s.all {
		if n.counts && n.up() && n.target.Takes(size) {
			nums, rank[n.Num] = append(nums, n.Num), n.fill()+alike*random.Float64()
		}
	}
	slices.SortFunc(nums, func(a, b fsm.NodeNum) int { return cmp.Compare(rank[a], rank[b]) })
	return nums
}

// canHold tells whether so many nodes in service have a chunk or can take it.
func (s *site) canHold(c *fsm.Chunk, wanted int) bool {
	for _, n := range s.all {
		if n.serving() && (slices.Contains(c.Replicas, n.Num) || n.target.Takes(c.Size)) {
			wanted--
		}
	}
	return wanted <= 0
}

// add takes note that a node will have more bytes, or fewer. Room is not counted on before it is free.
func (s *site) add(num fsm.NodeNum, bytes int64) {
	if n := s.nodes[num]; n != nil {
		n.Used, n.Free = n.Used+bytes, n.Free-bytes
		n.target.InFlight += max(0, bytes)
	}
}

// room returns the bytes that the nodes in service can take at all, and before they are near full.
func (s *site) room() (free, spare int64) {
	for _, n := range s.all {
		if n.counts && n.up() && n.target.Writable {
			free += max(0, n.Free)
			spare += max(0, int64(nearFull*float64(n.Used+n.Free))-n.Used)
		}
	}
	return free, spare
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
