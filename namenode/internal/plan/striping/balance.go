package striping

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxMovable = 1 << 16       // shards that a scan lists for each DataNode: enough for the pause between the scans of a large cluster
	maxMoving  = maxActive / 2 // stripes with a move at a time; the rest is left for rebuilds
	// imbalance is the threshold for moves: two DataNodes must differ in fill by over twice this share of the
	// fuller one's fill. So a node that is 50% full gives shards only to nodes below 45%.
	imbalance = 0.05
)

// move is a shard that could go to another DataNode.
type move struct {
	stripe dfs.ChunkID
	shard  int
}

// offer lists the shards of a settled stripe that should move: one of each pair that can be split, or
// else those for which there is a clearly emptier DataNode.
func (s *scanner) offer(stripe *fsm.Stripe, shards []fsm.Chunk) {
	if len(s.bySpace) == 0 { // balancing is paused; see byFill
		return
	}
	list := func(from *node, shard int) {
		if len(s.movable[from.Num]) < maxMovable {
			s.movable[from.Num] = append(s.movable[from.Num], move{stripe.ID, shard})
		}
	}
	var splitting []*node
	for i := range shards {
		from := s.nodes[shards[i].Replicas[0]]
		if from != nil && s.shouldSplit(from, shards, stripe.Parity) && !slices.Contains(splitting, from) && s.moveTarget(s.bySpace, from, shards, i, stripe.Parity, 0) != nil {
			splitting = append(splitting, from)
			list(from, i)
		}
	}
	if s.toSplit += int64(len(splitting)); len(splitting) > 0 {
		return
	}
	for i := range shards {
		from := s.nodes[shards[i].Replicas[0]]
		if from != nil && len(s.movable[from.Num]) < maxMovable && s.moveTarget(s.bySpace, from, shards, i, stripe.Parity, 0) != nil {
			list(from, i)
		}
	}
}

// moveTarget returns the first of some nodes to which a shard should move, nil for none.
// A difference of up to slack bytes is not worth a move; 0 allows any that helps.
func (s *site) moveTarget(nodes []*node, from *node, shards []fsm.Chunk, shard int, parity uint8, slack int64) *node {
	size := shards[shard].Size
	splits := s.shouldSplit(from, shards, parity)
	for _, to := range nodes {
		worthIt := !s.NoBalance && helps(from, to, size, slack) || splits && to.takes(size) && to.spare() >= size
		if worthIt && s.mayMove(shards, shard, from, to, parity) {
			return to
		}
	}
	return nil
}

// shouldSplit tells whether a node has a pair of a stripe for which the cluster has enough nodes now.
func (s *site) shouldSplit(n *node, shards []fsm.Chunk, parity uint8) bool {
	return n.keepsPairs() && len(heldOn(n, shards)) > 1 && !s.makesPairs(codeOf(len(shards), parity))
}

// heldOn returns the shards of which a node has a replica.
func heldOn(n *node, shards []fsm.Chunk) (held []dfs.ChunkID) {
	for i := range shards {
		if slices.Contains(shards[i].Replicas, n.Num) {
			held = append(held, shards[i].ID)
		}
	}
	return held
}

// byFill returns the nodes in service, the emptiest first. It leaves out down nodes whose chunks were replaced
// elsewhere (Healed). It returns nil, which pauses balancing, while any other node is not steady.
func (s *site) byFill() (nodes []*node) {
	for _, n := range s.all {
		if n.counts && n.Healed {
			continue
		}
		if n.counts && !n.Steady {
			return nil
		}
		if n.counts {
			nodes = append(nodes, n)
		}
	}
	slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare(a.fill(), b.fill()) })
	return nodes
}

// balance copies shards from fuller DataNodes to emptier ones, and splits pairs, one shard of a stripe at
// a time, when there is no other work. The trim then keeps the replica on the emptier node, or out of the pair.
//
// The list of movable shards is kept between steps, so new moves begin as others end, without another scan.
func (s *step) balance() {
	f := s.findings
	otherWork := len(s.proposals) + len(f.amiss) + len(f.groups) + len(f.changes)
	for _, w := range s.active {
		if w.leaves == 0 { // it is no move
			otherWork++
		}
	}
	if otherWork > 0 || s.Repairing {
		return
	}
	var waiting []*node // whose next shard has only busy targets
	for len(s.active) < maxMoving && s.visit() {
		sources := slices.DeleteFunc(s.byFill(), func(n *node) bool { return len(f.movable[n.Num]) == 0 || slices.Contains(waiting, n) })
		if len(sources) == 0 {
			return
		}
		from := sources[len(sources)-1] // the fullest
		if !s.tryMove(from, f.movable[from.Num][0]) {
			waiting = append(waiting, from)
			continue
		}
		if f.movable[from.Num] = f.movable[from.Num][1:]; len(f.movable[from.Num]) == 0 {
			delete(f.movable, from.Num)
		}
	}
}

// tryMove begins a move if it still helps. It returns true if the move has begun or is obsolete, and false if it
// must be tried again because all its targets are busy.
func (s *step) tryMove(from *node, m move) bool {
	stripe := s.stripe(m.stripe)
	if stripe == nil || stripe.Phase != fsm.Sealed || s.active[m.stripe] != nil {
		return true
	}
	shards := s.State.ShardsOf(stripe)
	if !s.settled(stripe, shards) || !slices.Contains(shards[m.shard].Replicas, from.Num) {
		return true
	}
	among := func(nodes []*node) *node {
		return s.moveTarget(nodes, from, shards, m.shard, stripe.Parity, s.slack)
	}
	to := among(slices.DeleteFunc(s.byFill(), func(n *node) bool { return s.busy(n.Num, protocol.CommandReconstruct) }))
	if to == nil {
		return among(s.byFill()) == nil
	}
	w := &work{stripe: m.stripe, leaves: from.Num, leaving: shards[m.shard].Size}
	t := &Task{kind: protocol.CommandReconstruct, node: to.Num, shard: m.shard}
	if held := heldOn(to, shards); len(held) > 0 {
		t.partner = held[0]
	}
	s.assign(w, shards, t) // its node is not busy
	s.active[m.stripe] = w
	s.add(from.Num, -w.leaving)
	s.findings.moved = true
	if s.shouldSplit(from, shards, stripe.Parity) {
		s.findings.toSplit--
	}
	return true
}

// ToSplit returns about how many shards have yet to leave their pairs.
func (p *Planner) ToSplit() int64 { return max(0, p.findings.toSplit) }

// OutOfMoves tells whether the last scan's moves have all begun, so that another scan may find more.
func (p *Planner) OutOfMoves() bool { return p.findings.moved && len(p.findings.movable) == 0 }

// helps tells whether moving size bytes improves the balance. The nodes must differ enough in fill (see
// imbalance), and the target must still be the emptier node while both have the shard.
func helps(from, to *node, size, slack int64) bool {
	// The difference in fill, as bytes of the smaller node.
	gap := (from.fill() - to.fill()) * float64(min(from.Used+from.Free, to.Used+to.Free))
	return to.takes(size) && gap > 2*float64(max(size, slack)) && from.fill()-to.fill() > 2*imbalance*from.fill()
}

// mayMove tells whether a move keeps the limits for racks and nodes. A shard may join another shard on the target
// only if it leaves a pair on the source, so that no stripe gets more pairs.
func (s *site) mayMove(shards []fsm.Chunk, shard int, from, to *node, parity uint8) bool {
	if len(heldOn(to, shards)) > 0 {
		mayPair := s.makesPairs(codeOf(len(shards), parity)) && to.takesPair(shards[shard].Size)
		if !mayPair || to == from || len(heldOn(from, shards)) < 2 {
			return false
		}
	}
	var retained []*node
	for i, holders := range s.holders(shards, (*node).Live) {
		if i != shard {
			retained = append(retained, s.nodes[holders[0]])
		}
	}
	return s.apart(retained, to, parity, s.rackLimitToKeep(shards, parity))
}
