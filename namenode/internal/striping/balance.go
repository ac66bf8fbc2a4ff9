package striping

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxMovable = 1024 // shards that a scan lists for each DataNode
	// imbalance is by which share of its own a DataNode must be off before shards move.
	imbalance = 0.05
)

// move is a shard that could go to another DataNode.
type move struct {
	stripe dfs.ChunkID
	shard  int
}

// offer lists the shards of a settled stripe that a clearly emptier DataNode could take.
func (s *scanner) offer(stripe *fsm.Stripe, shards []fsm.Chunk) {
	if s.emptiest == nil || slices.ContainsFunc(shards, func(c fsm.Chunk) bool { return slices.Contains(c.Replicas, s.emptiest.Num) }) {
		return
	}
	for i := range shards {
		if holder := shards[i].Replicas[0]; len(s.movable[holder]) < maxMovable {
			s.movable[holder] = append(s.movable[holder], move{stripe.ID, i})
		}
	}
}

// byFill returns the nodes in service, the emptiest first; none while one of them is not steady.
func (s *site) byFill() (nodes []*node) {
	for _, n := range s.all {
		if n.counts && n.Healed {
			continue
		}
		if n.counts && !n.steady {
			return nil
		}
		if n.counts {
			nodes = append(nodes, n)
		}
	}
	slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare(a.fill(), b.fill()) })
	return nodes
}

// balance copies shards from fuller DataNodes to the emptiest, one of a stripe and never beside a
// sibling, when there is no other work. The trim then keeps the replica on the emptier node.
func (s *step) balance() {
	f := s.findings
	if len(s.active)+len(s.proposals)+len(f.amiss)+len(f.groups)+len(f.changes) > 0 {
		return
	}
	movable := f.movable
	f.movable = nil
	nodes := s.byFill()
	if s.config.BalanceSlack < 0 || s.Repairing || len(nodes) == 0 {
		return
	}
	to := nodes[0]
	for len(movable) > 0 && !s.busy(to.Num, protocol.OrderReconstruct) && s.visit() {
		nodes = slices.DeleteFunc(s.byFill(), func(n *node) bool { return len(movable[n.Num]) == 0 })
		if len(nodes) == 0 {
			return
		}
		from := nodes[len(nodes)-1]
		m := movable[from.Num][0]
		movable[from.Num] = movable[from.Num][1:]
		stripe := s.stripe(m.stripe)
		if stripe == nil || stripe.Phase != fsm.Sealed || s.active[m.stripe] != nil {
			continue
		}
		shards := s.State.ShardsOf(stripe)
		size := shards[m.shard].Size
		if !s.helps(from, to, size) {
			return
		}
		if s.settled(stripe, shards) && s.mayMove(shards, m.shard, to, stripe.Parity) {
			s.active[m.stripe] = new(work)
			s.assign(s.active[m.stripe], shards, &task{kind: protocol.OrderReconstruct, node: to.Num, shard: m.shard})
			s.add(from.Num, -size)
		}
	}
}

// helps tells whether two nodes are far enough apart, and the second is still the emptier one while
// both have the shard.
func (s *step) helps(from, to *node, size int64) bool {
	gap := (from.fill() - to.fill()) * float64(min(from.Used+from.Free, to.Used+to.Free))
	return to.target.Takes(size) && gap > 2*float64(max(size, s.config.BalanceSlack)) && from.fill()-to.fill() > 2*imbalance*from.fill()
}

func (s *site) mayMove(shards []fsm.Chunk, shard int, to *node, parity uint8) bool {
	var keepers []*node
	for i, holders := range s.holders(shards, (*node).live) {
		if i != shard {
			keepers = append(keepers, s.nodes[holders[0]])
		}
	}
	return s.apart(keepers, to, parity) && !slices.Contains(shards[shard].Replicas, to.Num)
}
