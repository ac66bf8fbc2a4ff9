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
	absent := slices.ContainsFunc(shards, func(c fsm.Chunk) bool { return len(s.those(c.Replicas, (*node).Live)) < len(c.Replicas) })
	return s.NewLeader && absent || s.Partition && s.margin(stripe, shards) > 0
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
func (s *step) mend(w *work, stripe *fsm.Stripe, shards []fsm.Chunk) (goesOn bool) {
	// Keep the retained nodes of the audit (work.audited) as long as they all serve and have their shards.
	if w.failure != "" || len(s.those(w.audited, (*node).Serving)) < len(shards) || s.lacking(w.audited, shards) != nil {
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
		takers := s.pairTakersFirst(s.takers(shards[shard].Size, s.random), stripe.Parity, shards[shard].Size)
		// Prefer a node with a damaged replica of the shard, then one that is not busy, then any.
		inPlace := slices.DeleteFunc(slices.Clone(takers), func(num fsm.NodeNum) bool { return !slices.Contains(shards[shard].Damaged, num) })
		return slices.Concat(inPlace, s.those(takers, func(n *node) bool { return !s.busy(n.Num, protocol.CommandReconstruct) }), takers)
	}
	if !m.extend(targets) { // any DataNode is better than none, on whatever rack
		m = s.match(s.holders(shards, (*node).Serving), stripe.Parity, noLimit)
		if m.complete() {
			return s.trim(w, stripe, shards, m.retained)
		}
	}
	if !m.extend(targets) { // a draining one too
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

// trim removes all replicas of a stripe except those on the retained nodes. It does nothing while a holder is not
// steady, or while a chunk needs more protection than the code gives.
func (s *step) trim(w *work, stripe *fsm.Stripe, shards []fsm.Chunk, retained []fsm.NodeNum) (goesOn bool) {
	if s.Outdated || s.Partition || s.lacking(retained, shards) != nil || !s.canConfirmPairs(retained) {
		return false
	}
	var tasks []*Task
	for i, holders := range s.holders(shards, (*node).Live) {
		if i < len(stripe.Data) && s.findings.wantedOf(stripe, shards[i].ID) > stripe.Code().Replication() {
			return false
		}
		for _, num := range holders {
			if !s.nodes[num].Steady {
				return w.parity > 0 && s.nodes[num].Up() && s.nodes[num].Inventoried // steady soon; the parity stays in flight
			}
			if num == retained[i] {
				continue
			}
			at := slices.IndexFunc(tasks, func(t *Task) bool { return t.node == num })
			if at < 0 {
				at, tasks = len(tasks), append(tasks, &Task{kind: protocol.CommandTrimShards, node: num, shard: len(stripe.Data), retained: retained})
			}
			tasks[at].victims = append(tasks[at].victims, i)
		}
	}
	s.assign(w, shards, tasks...)
	return len(tasks) > 0
}
