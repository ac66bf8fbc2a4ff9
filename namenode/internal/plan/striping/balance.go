package striping

import (
	"cmp"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// maxMovable bounds the shards that a scan lists for each DataNode. They last until a large cluster's next scan.
	maxMovable = 1 << 16
	maxMoving  = maxActive / 2 // stripes with a move at a time; the rest is left for rebuilds
	// imbalance is the threshold for moves: two DataNodes must differ in fill by over twice this share of the
	// fuller one's fill. So a node that is 50% full gives shards only to nodes below 45%.
	imbalance = 0.05
	noSlack   = 0 // for moveTarget: any move that helps is worth it
)

// move is a shard that could go to another DataNode.
type move struct {
	stripe dfs.ChunkID
	shard  int
}

// listMoves adds the shards of a settled stripe that should move to s.movable: one shard of each pair that can be
// split, or, if there is no such pair, the shards for which there is a clearly emptier DataNode.
func (s *scanner) listMoves(stripe *fsm.Stripe, shards []fsm.Chunk) {
	if len(s.bySpace) == 0 { // balancing is paused; see byFill
		return
	}
	list := func(from *node, shard int) {
		if len(s.movable[from.Num]) < maxMovable {
			s.movable[from.Num] = append(s.movable[from.Num], move{stripe.ID, shard})
		}
	}
	hasTarget := func(from *node, shard int) bool {
		return s.moveTarget(s.bySpace, from, shards, shard, stripe.Parity, noSlack) != nil
	}
	var splitNodes []*node // the nodes of whose pair a shard is listed
	for i := range shards {
		from := s.liveHolder(&shards[i])
		if slices.Contains(splitNodes, from) {
			continue
		}
		if s.shouldSplit(from, shards, stripe.Parity) && hasTarget(from, i) {
			splitNodes = append(splitNodes, from)
			list(from, i)
		}
	}
	if len(splitNodes) > 0 {
		s.toSplit += int64(len(splitNodes))
		return
	}
	for i := range shards {
		from := s.liveHolder(&shards[i])
		hasRoom := len(s.movable[from.Num]) < maxMovable // tested first, to save the search
		if hasRoom && hasTarget(from, i) {
			list(from, i)
		}
	}
}

// liveHolder returns the one live holder of a shard of a settled stripe. A DataNode that is down may still be listed
// before it.
func (s *site) liveHolder(shard *fsm.Chunk) *node {
	isLive := func(num fsm.NodeNum) bool { return s.nodes[num] != nil && s.nodes[num].Live() }
	return s.nodes[shard.Replicas[slices.IndexFunc(shard.Replicas, isLive)]]
}

// moveTarget returns the first of the nodes to which a shard should move, or nil. A move must improve the balance
// by more than slack bytes, or split a pair.
func (s *site) moveTarget(nodes []*node, from *node, shards []fsm.Chunk, shard int, parity uint8, slack int64) *node {
	size := shards[shard].Size
	splits := s.shouldSplit(from, shards, parity)
	for _, to := range nodes {
		balances := !s.NoBalance && helps(from, to, size, slack)
		takesSplit := splits && to.takes(size) && to.spare() >= size
		worthIt := balances || takesSplit
		if worthIt && s.mayMove(shards, shard, from, to, parity) {
			return to
		}
	}
	return nil
}

// shouldSplit tells whether a node keeps a pair of a stripe although the cluster no longer needs pairs for its code.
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
		if !n.counts || n.Healed {
			continue
		}
		if !n.Steady {
			return nil
		}
		nodes = append(nodes, n)
	}
	slices.SortStableFunc(nodes, func(a, b *node) int { return cmp.Compare(a.fill(), b.fill()) })
	return nodes
}

// balance moves shards from fuller DataNodes to emptier ones, and splits pairs, when there is no other work. It moves
// one shard of a stripe at a time, and only starts the copy. mend then trims the old replica, because its matching
// prefers the emptier node, and avoids pairs.
//
// The list of movable shards is kept between steps, so new moves begin as others end, without another scan.
func (s *step) balance() {
	f := s.findings
	otherWork := len(s.proposals) + len(f.unsettled) + len(f.groups) + len(f.changes)
	for _, w := range s.active {
		if w.moveFrom == 0 { // not a move
			otherWork++
		}
	}
	if otherWork > 0 || s.Repairing {
		return
	}
	var waiting []*node // sources whose next shard has only busy targets
	cannotGive := func(n *node) bool { return len(f.movable[n.Num]) == 0 || slices.Contains(waiting, n) }
	for len(s.active) < maxMoving && s.takeVisit() {
		sources := slices.DeleteFunc(s.byFill(), cannotGive)
		if len(sources) == 0 {
			return
		}
		from := sources[len(sources)-1] // the fullest
		if !s.tryMove(from, f.movable[from.Num][0]) {
			waiting = append(waiting, from)
			continue
		}
		f.movable[from.Num] = f.movable[from.Num][1:]
		if len(f.movable[from.Num]) == 0 {
			delete(f.movable, from.Num)
		}
	}
}

// tryMove begins a move if it still helps. It returns true if the move has begun or is obsolete, and false if it
// must be tried again because all its targets are busy.
func (s *step) tryMove(from *node, m move) (done bool) {
	stripe := s.stripe(m.stripe)
	if stripe == nil || stripe.Phase != fsm.Sealed || s.active[m.stripe] != nil {
		return true
	}
	shards := s.State.ShardsOf(stripe)
	if !s.settled(stripe, shards) || !slices.Contains(shards[m.shard].Replicas, from.Num) {
		return true
	}
	targetAmong := func(nodes []*node) *node {
		return s.moveTarget(nodes, from, shards, m.shard, stripe.Parity, s.slack)
	}
	idle := slices.DeleteFunc(s.byFill(), func(n *node) bool { return s.busy(n.Num, protocol.CommandReconstruct) })
	to := targetAmong(idle)
	if to == nil {
		obsolete := targetAmong(s.byFill()) == nil // not even a busy node is a target
		return obsolete
	}
	w := &work{stripe: m.stripe, moveFrom: from.Num, moveBytes: shards[m.shard].Size}
	t := &Task{kind: protocol.CommandReconstruct, node: to.Num, shard: m.shard}
	if held := heldOn(to, shards); len(held) > 0 {
		t.partner = held[0]
	}
	s.assign(w, shards, t) // cannot fail, since the target is idle
	s.active[m.stripe] = w
	s.addUsed(from.Num, -w.moveBytes)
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
	gap := from.fill() - to.fill()
	gapBytes := gap * float64(min(from.Used+from.Free, to.Used+to.Free)) // on the smaller node
	return to.takes(size) && gapBytes > 2*float64(max(size, slack)) && gap > 2*imbalance*from.fill()
}

// mayMove tells whether a move keeps the limits for racks and nodes. A shard may join another shard on the target
// only if the move ends a pair on the source, so that no stripe gets more pairs.
func (s *site) mayMove(shards []fsm.Chunk, shard int, from, to *node, parity uint8) bool {
	if len(heldOn(to, shards)) > 0 {
		mayPair := s.makesPairs(codeOf(len(shards), parity)) && to.takesPair(shards[shard].Size)
		endsPair := to != from && len(heldOn(from, shards)) >= 2
		if !mayPair || !endsPair {
			return false
		}
	}
	var retained []*node
	for i, holders := range s.holders(shards, (*node).Live) {
		if i != shard {
			retained = append(retained, s.nodes[holders[0]])
		}
	}
	return s.mayRetain(retained, to, parity, s.rackLimitToKeep(shards, parity))
}
