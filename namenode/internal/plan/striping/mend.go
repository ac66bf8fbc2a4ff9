package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// obtainable tells whether a shard can be copied or decoded.
func obtainable(live [][]fsm.NodeNum, shard int, stripe *fsm.Stripe) bool {
	lost := 0
	for _, holders := range live {
		if len(holders) == 0 {
			lost++
		}
	}
	return len(live[shard]) > 0 || lost <= int(stripe.Parity)
}

// postponed tells whether the repair of a stripe should wait, because its absent holders are likely to return:
// the leader is new, or a partition is suspected and the stripe can still lose a node.
func (s *step) postponed(stripe *fsm.Stripe, shards []fsm.Chunk) bool {
	hasAbsentHolder := func(c fsm.Chunk) bool { return len(s.filter(c.Replicas, (*node).Live)) < len(c.Replicas) }
	if s.NewLeader && slices.ContainsFunc(shards, hasAbsentHolder) {
		return true
	}
	return s.Partition && s.margin(stripe, shards) > 0
}

// awaitsMaintenance tells whether a stripe has a margin, and is whole again once the nodes in
// maintenance are back.
func (s *step) awaitsMaintenance(stripe *fsm.Stripe, shards []fsm.Chunk) bool {
	if s.count(func(n *node) bool { return n.Expected }) == 0 || s.margin(stripe, shards) <= 0 {
		return false
	}
	expected := s.holders(shards, func(n *node) bool { return n.Serving() || n.Expected })
	return s.match(expected, stripe.Parity, s.rackLimitToKeep(shards, stripe.Parity)).complete()
}

// mend gives each shard of a sealed stripe a retained node, by copying or decoding, and then trims all other
// replicas. If a shard finds no node, mend relaxes the rules: first it ignores the rack limit, then it also
// counts replicas on draining nodes and allows the pairs of lastPairRule. It returns whether the stripe stays
// active.
func (s *step) mend(w *work, stripe *fsm.Stripe, shards []fsm.Chunk) (staysActive bool) {
	// Keep the retained nodes of the audit (work.audited) as long as they all serve and have their shards.
	allServing := len(s.filter(w.audited, (*node).Serving)) >= len(shards)
	if w.failure != "" || !allServing || s.lacking(w.audited, shards) != nil {
		w.audited = nil
	}
	if w.audited != nil {
		return s.trim(w, stripe, shards, w.audited)
	}
	m := s.match(s.holders(shards, (*node).Serving), stripe.Parity, s.rackLimitToKeep(shards, stripe.Parity))
	if m.complete() {
		return s.trim(w, stripe, shards, m.retained)
	}
	if s.postponed(stripe, shards) || s.awaitsMaintenance(stripe, shards) {
		return false
	}
	live := s.holders(shards, (*node).Live)
	targets := func(shard int) []fsm.NodeNum {
		if !obtainable(live, shard, stripe) {
			return nil
		}
		return s.rebuildTargets(&shards[shard], stripe.Parity)
	}
	if !m.extend(targets) { // ignore the rack limit: any DataNode is better than none
		m = s.match(s.holders(shards, (*node).Serving), stripe.Parity, noLimit)
		if m.complete() {
			return s.trim(w, stripe, shards, m.retained)
		}
	}
	// m is now either complete, or the matching without a rack limit, which has not been extended yet.
	if !m.extend(targets) { // the last resort: count replicas on draining nodes, too
		m = s.matchWith(live, noLimit, s.lastPairRule(live, stripe))
		m.extend(targets)
	}
	tasks := reconstructions(m.retained, shards, s.lacking(m.retained, shards))
	for _, t := range tasks {
		t.urgent = s.margin(stripe, shards) <= 0 // one more loss would make a chunk unreadable
	}
	s.assign(w, shards, tasks...)
	return len(tasks) > 0
}

// rebuildTargets returns the nodes that can take a shard, the best first: nodes with a damaged replica of the shard,
// then nodes that are not busy, then all. A node may so appear more than once.
func (s *step) rebuildTargets(shard *fsm.Chunk, parity uint8) []fsm.NodeNum {
	takers := s.pairTakersFirst(s.takers(shard.Size, s.random), parity, shard.Size)
	inPlace := s.filter(takers, func(n *node) bool { return slices.Contains(shard.Damaged, n.Num) })
	idle := s.filter(takers, func(n *node) bool { return !s.busy(n.Num, protocol.CommandReconstruct) })
	return slices.Concat(inPlace, idle, takers)
}

// trim removes all replicas of a stripe except those on the retained nodes, with one task for each node that loses
// some. It does nothing while a holder is not steady, or while a chunk needs more protection than the code gives.
// It returns whether the stripe stays active.
func (s *step) trim(w *work, stripe *fsm.Stripe, shards []fsm.Chunk, retained []fsm.NodeNum) (staysActive bool) {
	if s.Outdated || s.Partition { // the replicas may be needed after all
		return false
	}
	if s.lacking(retained, shards) != nil || !s.canConfirmPairs(retained) { // the retained nodes are not ready
		return false
	}
	var tasks []*Task
	for i, holders := range s.holders(shards, (*node).Live) {
		if i < len(stripe.Data) && s.findings.replicationOf(stripe, shards[i].ID) > stripe.Code().Replication() {
			return false
		}
		for _, num := range holders {
			if n := s.nodes[num]; !n.Steady {
				// A new stripe stays active for a short wait, so that encode goes on counting its parity as in flight.
				steadySoon := n.Up() && n.Inventoried
				return w.parityBytes > 0 && steadySoon
			}
			if num == retained[i] {
				continue
			}
			at := slices.IndexFunc(tasks, func(t *Task) bool { return t.node == num })
			if at < 0 {
				at = len(tasks)
				t := &Task{kind: protocol.CommandTrimShards, node: num, shard: len(stripe.Data), retained: retained}
				tasks = append(tasks, t)
			}
			tasks[at].victims = append(tasks[at].victims, i)
		}
	}
	s.assign(w, shards, tasks...)
	return len(tasks) > 0
}
