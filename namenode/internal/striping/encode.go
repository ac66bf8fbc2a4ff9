package striping

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// keepersFor returns the shards of a stripe to be, and a keeper for each: for a data chunk one of its
// holders if that can be. There are none when the chunks have changed, or cannot be placed now.
func (s *site) keepersFor(g group, random *rand.Rand) (shards []fsm.Chunk, keepers []fsm.NodeNum) {
	code, sizes := g[0].code, make([]int64, len(g))
	for i, c := range g {
		chunk, _ := s.State.Chunk(c.id)
		if chunk.Refs == 0 || s.State.StripeOf(c.id) != nil {
			return nil, nil
		}
		shards, sizes[i] = append(shards, chunk), chunk.Size
	}
	options := s.holders(shards, func(n *node) bool { return n.counts && n.up() })
	for range code.Parity {
		shards = append(shards, fsm.Chunk{Size: dfs.ParitySize(sizes)})
		options = append(options, s.takers(shards[len(g)].Size, random))
	}
	m := s.match(options, s.rackLimit(code.Parity))
	if !m.extend(func(shard int) []fsm.NodeNum { return s.takers(shards[shard].Size, random) }) {
		return nil, nil
	}
	return shards, m.keepers
}

// encode begins stripes. That waits for repair, and for the trims of earlier ones: they make the room.
func (s *step) encode() {
	f := s.findings
	if s.Outdated || s.Partition {
		f.groups = nil
	}
	if s.Repairing || s.mending || len(f.amiss) > 0 {
		return
	}
	limit := min(maxEncoding, maxTasks/2*s.count((*node).up))
	for active := len(s.active); len(f.groups) > 0 && s.encoding < limit && active < 2*limit && s.visit(); f.groups = f.groups[1:] {
		g := f.groups[0]
		shards, keepers := s.keepersFor(g, s.random)
		if keepers == nil {
			if active > 0 && s.stillWanted(g) {
				return // room may be about to become free
			}
			continue
		}
		command := &fsm.BeginStripe{Parity: g[0].code.Parity}
		for i, keeper := range keepers {
			if i < len(g) {
				command.Data = append(command.Data, g[i].id)
			}
			if !slices.Contains(shards[i].Replicas, keeper) {
				s.add(keeper, shards[i].Size)
			}
		}
		s.proposals = append(s.proposals, Proposal{command, keepers})
		s.encoding, active = s.encoding+1, active+1
	}
}

// stillWanted tells whether the chunks of a group are as the scan found them.
func (s *site) stillWanted(g group) bool {
	return s.possible(g[0].code) && !slices.ContainsFunc(g, func(c candidate) bool {
		chunk, _ := s.State.Chunk(c.id)
		return chunk.Refs == 0 || s.State.StripeOf(c.id) != nil
	})
}

// convert takes a stripe that is not sealed one step on. After any failure it is dropped: no replica
// was touched, and the next scan finds its chunks again.
func (s *step) convert(w *work, stripe *fsm.Stripe, shards []fsm.Chunk) (goesOn bool) {
	data := len(stripe.Data)
	lacking := s.lacking(w.keepers, shards)
	if w.failure != "" {
		if s.failure == "" {
			s.failingSince = s.now
		}
		s.failure = w.failure
	}
	switch {
	case w.keepers == nil, w.failure != "", len(s.those(w.keepers, (*node).up)) < len(shards), w.encoder != 0 && lacking != nil:
		s.propose(&fsm.DropStripe{Stripe: stripe.ID})
		return false
	case w.proved != nil:
		s.propose(&fsm.SealStripe{Stripe: stripe.ID, Keepers: w.keepers, Checksums: w.proved})
		w.keepers = nil // if the seal is refused, the stripe is dropped
	case w.encoder != 0:
		others := slices.DeleteFunc(slices.Clone(w.keepers), func(num fsm.NodeNum) bool { return num == w.encoder })
		s.assign(w, shards, &task{kind: protocol.OrderAudit, node: s.idlest(others, protocol.OrderAudit), shard: data, keepers: w.keepers})
	case len(lacking) > 0 && lacking[0] < data:
		s.assign(w, shards, reconstructions(w.keepers, slices.DeleteFunc(lacking, func(shard int) bool { return shard >= data }))...)
	default:
		encoder := s.idlest(w.keepers, protocol.OrderEncode)
		if s.assign(w, shards, &task{kind: protocol.OrderEncode, node: encoder, shard: data, keepers: w.keepers}) {
			w.encoder = encoder
		}
	}
	return true
}

// idlest returns the node with the fewest bytes in tasks of a kind.
func (s *step) idlest(nums []fsm.NodeNum, kind string) fsm.NodeNum {
	return slices.MinFunc(nums, func(a, b fsm.NodeNum) int { return cmp.Compare(s.loadOf(a).bytes[kind], s.loadOf(b).bytes[kind]) })
}

// reconstructions are the tasks that bring some shards to their keepers.
func reconstructions(keepers []fsm.NodeNum, shards []int) (tasks []*task) {
	for _, shard := range shards {
		tasks = append(tasks, &task{kind: protocol.OrderReconstruct, node: keepers[shard], shard: shard})
	}
	return tasks
}
