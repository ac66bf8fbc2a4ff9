package striping

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/placement"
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

// postponed tells whether what a stripe lacks is expected back.
func (s *step) postponed(stripe *fsm.Stripe, shards []fsm.Chunk) bool {
	absent := slices.ContainsFunc(shards, func(c fsm.Chunk) bool { return len(s.those(c.Replicas, (*node).live)) < len(c.Replicas) })
	return s.NewLeader && absent || s.Partition && s.margin(stripe, shards) > 0
}

// mend gives each shard of a sealed stripe a DataNode of its own, and then has all other replicas go.
func (s *step) mend(w *work, stripe *fsm.Stripe, shards []fsm.Chunk) (goesOn bool) {
	m := s.match(s.holders(shards, (*node).serving), s.rackLimit(stripe.Parity))
	if m.complete() {
		return s.trim(w, stripe, shards, m.keepers)
	}
	if s.postponed(stripe, shards) {
		return false
	}
	live := s.holders(shards, (*node).live)
	targets := func(shard int) []fsm.NodeNum {
		if !obtainable(live, shard, stripe) {
			return nil
		}
		takers := s.takers(shards[shard].Size, s.random)
		inPlace := slices.DeleteFunc(slices.Clone(takers), func(num fsm.NodeNum) bool { return !slices.Contains(shards[shard].Damaged, num) })
		return slices.Concat(inPlace, s.those(takers, func(n *node) bool { return !s.busy(n.Num, protocol.OrderReconstruct) }), takers)
	}
	if !m.extend(targets) { // any DataNode is better than none, on whatever rack
		m = s.match(live, noLimit)
		m.extend(targets)
	}
	tasks := reconstructions(m.keepers, s.lacking(m.keepers, shards))
	s.assign(w, shards, tasks...)
	return len(tasks) > 0
}

// trim has all replicas go but those of the keepers.
func (s *step) trim(w *work, stripe *fsm.Stripe, shards []fsm.Chunk, keepers []fsm.NodeNum) (goesOn bool) {
	if s.Outdated || s.Partition || s.lacking(keepers, shards) != nil {
		return false
	}
	var tasks []*task
	for i, holders := range s.holders(shards, (*node).live) {
		if i < len(stripe.Data) && s.findings.wantedOf(stripe, shards[i].ID) > stripe.Code().Replication() {
			return false
		}
		for _, num := range holders {
			if !s.nodes[num].steady {
				return false
			}
			if num == keepers[i] {
				continue
			}
			at := slices.IndexFunc(tasks, func(t *task) bool { return t.node == num })
			if at < 0 {
				at, tasks = len(tasks), append(tasks, &task{kind: protocol.OrderTrimShards, node: num, shard: len(stripe.Data), keepers: keepers})
			}
			tasks[at].victims = append(tasks[at].victims, i)
		}
	}
	s.assign(w, shards, tasks...)
	return len(tasks) > 0
}

// dissolve begins to dissolve stripes. Between two scans it takes only a part of the free space, for
// what it has dissolved is not coded again before the next.
func (s *step) dissolve() {
	f := s.findings
	if s.Outdated || s.NewLeader {
		f.changes = nil
	}
	if s.budget < 0 {
		free, _ := s.room()
		s.budget = free / 4
	}
	for ; len(f.changes) > 0 && s.dissolving < maxDissolving && s.visit(); f.changes = f.changes[1:] {
		c := f.changes[0]
		if c.why < larger && (s.Repairing || s.mending) || c.why < raised && len(f.groups) > 0 {
			return
		}
		if s.budget == 0 {
			f.changes = nil
			return
		}
		stripe := s.stripe(c.stripe)
		if stripe == nil || stripe.Phase != fsm.Sealed {
			continue
		}
		shards := s.State.ShardsOf(stripe)
		if s.obstacle(f, c, stripe, shards) != none {
			continue
		}
		s.propose(&fsm.DissolveStripe{Stripe: c.stripe})
		s.budget, s.dissolving = max(0, s.budget-s.extra(f, stripe, shards)), s.dissolving+1
		if w := s.active[c.stripe]; w != nil {
			w.withdrawTrims()
		} else {
			s.active[c.stripe] = new(work)
		}
	}
}

// replicate gives the chunks of a dissolving stripe their replicas, and then drops it.
//
// A stripe with an unreadable chunk cannot be dropped, since its other shards may yet bring that
// back. It must not hold up a drain either, so all its shards are moved off such nodes.
func (s *step) replicate(w *work, stripe *fsm.Stripe, shards []fsm.Chunk) (goesOn bool) {
	if s.Outdated || s.postponed(stripe, shards) {
		return false
	}
	live, serving := s.holders(shards, (*node).live), s.holders(shards, (*node).serving)
	stuck, complete := s.margin(stripe, shards) < 0, true
	wanted := make([]uint8, len(stripe.Data))
	var tasks []*task
	for i := range shards {
		count := 0
		if i < len(wanted) && shards[i].Refs > 0 {
			count = s.findings.wantedOf(stripe, shards[i].ID)
			wanted[i] = uint8(count)
		} else if stuck && len(live[i]) > 0 {
			count = 1
		}
		sure := s.those(serving[i], func(n *node) bool { return n.up() && n.Inventoried && s.State.Reported(n.Num, shards[i].ID) })
		complete = complete && len(sure) >= count
		switch {
		case len(serving[i]) < count && obtainable(live, i, stripe):
			tasks = append(tasks, s.copies(i, &shards[i], serving[i], min(count-len(serving[i]), max(1, len(live[i])*count)))...)
		case stuck && count > 0 && len(sure) >= count && !s.Partition:
			for _, num := range s.those(live[i], func(n *node) bool { return !n.serving() && n.steady }) {
				tasks = append(tasks, &task{kind: protocol.OrderTrim, node: num, shard: i, victims: []int{i}, keepers: sure, keep: count})
			}
		}
	}
	if _, trimming := s.trimmed[stripe.ID]; complete && !trimming && s.now.Sub(s.began) >= s.config.TrimVoid {
		s.propose(&fsm.DropStripe{Stripe: stripe.ID, Wanted: wanted})
		return false
	}
	s.assign(w, shards, tasks...)
	return complete || len(tasks) > 0
}

// copies returns tasks for so many more replicas of a shard, placed as those of any chunk.
func (s *step) copies(shard int, c *fsm.Chunk, holders []fsm.NodeNum, count int) (tasks []*task) {
	var nodes []placement.Node
	for _, n := range s.all {
		nodes = append(nodes, n.target)
	}
	var taken []uint32
	for _, num := range holders {
		taken = append(taken, uint32(num))
	}
	for range count {
		target, ok := placement.Another(nodes, c.Size, taken, nil, s.random)
		if !ok {
			break
		}
		taken, tasks = append(taken, target), append(tasks, &task{kind: protocol.OrderReconstruct, node: fsm.NodeNum(target), shard: shard})
	}
	return tasks
}
