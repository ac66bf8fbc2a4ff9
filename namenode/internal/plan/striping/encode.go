package striping

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// layout is a planned stripe, with a retained node for each shard (see doc.go). Its parity shards have no IDs
// yet.
type layout struct {
	shards   []fsm.Chunk
	retained []fsm.NodeNum
	reserve  bool // it needs the reserves of full disks
}

// layOut chooses retained nodes for data chunks and their parity, and prefers nodes that hold a chunk already. It
// returns nil if there is no space. limit is the rack limit. It tries first without the nodes' reserves, and then
// with them. freed lists the chunks whose excess replicas will be trimmed, which pays a reserve back.
func (s *site) layOut(data []fsm.Chunk, parity uint8, limit int, freed []fsm.Chunk, random *rand.Rand) *layout {
	sizes := make([]int64, len(data))
	for i := range data {
		sizes[i] = data[i].Size
	}
	shards := slices.Concat(data, slices.Repeat([]fsm.Chunk{{Size: dfs.ParitySize(sizes)}}, int(parity)))
	for _, reserve := range []bool{false, true} {
		targets := func(shard int) []fsm.NodeNum {
			takers := s.takers(shards[shard].Size, random)
			if !reserve {
				return takers
			}
			current := func(n *node) bool { return n.Heard }
			return append(s.those(takers, current), s.numbers(func(n *node) bool { return s.lends(n, shards[shard].Size, freed) })...)
		}
		options := s.holders(shards, (*node).working)
		for shard := len(data); shard < len(shards); shard++ {
			options[shard] = targets(shard)
		}
		mayPair := s.newPairRule(codeOf(len(shards), parity), shards[len(data)].Size, reserve)
		if m := s.matchWith(options, limit, mayPair); m.extend(targets) {
			return &layout{shards, m.retained, reserve}
		}
	}
	return nil
}

// layOutGroup is layOut for chunks that are in no stripe. It returns nil also when they have changed.
func (s *site) layOutGroup(g group, random *rand.Rand) *layout {
	if !s.stillWanted(g) {
		return nil
	}
	data := make([]fsm.Chunk, len(g))
	for i, c := range g {
		data[i], _ = s.State.Chunk(c.id)
	}
	return s.layOut(data, g[0].code.Parity, s.spreadIf(g[0].spread).rackLimit(g[0].code.Parity), data, random)
}

// data returns the IDs of the data chunks.
func (l *layout) data() (ids []dfs.ChunkID) {
	for _, c := range l.shards {
		if c.ID != 0 { // parity has no ID yet
			ids = append(ids, c.ID)
		}
	}
	return ids
}

// parity returns the bytes of the parity chunks.
func (l *layout) parity() int64 {
	return int64(len(l.shards)-len(l.data())) * l.shards[len(l.shards)-1].Size
}

// begin proposes a new stripe, and reserves its space.
func (s *step) begin(command fsm.Command, l *layout) {
	for i, retainedNode := range l.retained {
		if !slices.Contains(l.shards[i].Replicas, retainedNode) {
			s.add(retainedNode, l.shards[i].Size)
		}
	}
	s.proposals = append(s.proposals, Proposal{command, l})
	s.encoding++
}

// encodingLimit is how many stripes may be unsealed at a time. It leaves half of each node's tasks to other work.
func (s *step) encodingLimit() int { return min(maxEncoding, maxTasks/2*s.count((*node).Up)) }

// encodeShare bounds the parity of new stripes whose chunks still have all their replicas to 1/encodeShare of the
// free space. The rest is for clients. A single stripe may exceed that.
const encodeShare = 8

// encode proposes new stripes for the groups of the last scan. It waits for the trims of earlier stripes, because
// those free the space. It also waits for repair, unless space is short: then repair and uploads need the space
// that coding frees.
func (s *step) encode() {
	f := s.findings
	if s.Outdated || s.Partition {
		f.groups = nil
	}
	// Narrowed groups wait too if work was under way at the scan, since that may have freed space for wider ones.
	if s.Repairing && !s.shortOfSpace() || s.mending || len(f.amiss) > 0 || f.narrowed && s.busyAtScan {
		return
	}
	var inFlight int64
	for _, w := range s.active {
		inFlight += w.parity
	}
	free, _ := s.freeSpace()
	limit := s.encodingLimit()
	for active := len(s.active); len(f.groups) > 0 && s.encoding < limit && active < 2*limit && s.visit(); f.groups = f.groups[1:] {
		g := f.groups[0]
		l := s.layOutGroup(g, s.random)
		if l == nil {
			if active > 0 && s.stillWanted(g) {
				return // space may be about to become free
			}
			continue
		}
		if inFlight > 0 && inFlight+l.parity() > free/encodeShare {
			return
		}
		inFlight += l.parity()
		s.begin(&fsm.BeginStripe{Data: l.data(), Parity: g[0].code.Parity}, l)
		active++
	}
}

// stillWanted tells whether the chunks of a group are as the scan found them.
func (s *site) stillWanted(g group) bool {
	return s.possible(g[0].code) && !slices.ContainsFunc(g, func(c candidate) bool {
		chunk, _ := s.State.Chunk(c.id)
		return chunk.Refs == 0 || s.State.StripeOf(c.id) != nil
	})
}

// convert takes a stripe in the phase Encoding one step on. The steps are: the retained nodes fetch their data
// chunks, one encodes, another audits, and the stripe is sealed. The switch tests for the last step first. After
// any failure the stripe is dropped: no replica was touched, and the next scan finds its chunks again.
func (s *step) convert(w *work, stripe *fsm.Stripe, shards []fsm.Chunk) (goesOn bool) {
	data := len(stripe.Data)
	lacking := s.lacking(w.retained, shards)
	if w.failure != "" {
		if s.failure == "" {
			s.failingSince = s.now
		}
		s.failure = w.failure
	}
	if s.startsOf(pairRetained(w.retained)) != w.starts {
		w.proved = nil // while a DataNode is stopped, its chunk files may be moved to other disks
	}
	// No trim checks the pairs of a replacement again, so their audit is the last step before the seal.
	awaitsTrims := s.mayBeTrimming(stripe) || s.mayBeTrimming(s.stripe(stripe.Replaces)) // such trims rely on other retained nodes
	switch {
	// No retained nodes are known, a task has failed, a retained node is not up, or a shard is lacking after encoding.
	case w.retained == nil, w.failure != "", len(s.those(w.retained, (*node).Up)) < len(shards), w.encoder != 0 && lacking != nil:
		s.propose(&fsm.DropStripe{Stripe: stripe.ID})
		return false
	case awaitsTrims && (w.proved != nil || w.encoder != 0 && len(pairRetained(w.retained)) > 0): // wait
	case w.proved != nil: // audited: seal
		s.propose(&fsm.SealStripe{Stripe: stripe.ID, Retained: w.retained, Checksums: w.proved})
		w.reserve = false
		if len(pairRetained(w.retained)) > 0 {
			w.audited = w.retained
		}
		w.retained = nil // if the seal is refused, the stripe is dropped
	case w.encoder != 0: // encoded: audit
		w.starts = s.startsOf(pairRetained(w.retained))
		if others := s.auditors(w, data); len(others) > 0 {
			s.assign(w, shards, &Task{kind: protocol.CommandAudit, node: s.idlest(others, protocol.CommandAudit), shard: data, retained: w.retained})
		}
	case len(lacking) > 0 && lacking[0] < data: // fetch the data chunks first
		s.assign(w, shards, reconstructions(w.retained, shards, slices.DeleteFunc(lacking, func(shard int) bool { return shard >= data }))...)
	case w.reserve: // the retained nodes of the parity each encode for themselves
		var tasks []*Task
		for i, retainedNode := range w.retained[data:] {
			if !slices.Contains(w.retained[data:data+i], retainedNode) { // one command stores both shards of a pair
				tasks = append(tasks, &Task{kind: protocol.CommandEncode, node: retainedNode, shard: data, retained: w.retained})
			}
		}
		if s.assign(w, shards, tasks...) {
			w.encoder = w.retained[data]
		}
	default:
		// One node encodes for all.
		encoder := s.idlest(w.retained, protocol.CommandEncode)
		if s.assign(w, shards, &Task{kind: protocol.CommandEncode, node: encoder, shard: data, retained: w.retained}) {
			w.encoder = encoder
		}
	}
	return true
}

// auditors returns the retained nodes that have encoded nothing. If pairs leave none, it returns other nodes.
func (s *step) auditors(w *work, data int) []fsm.NodeNum {
	encoders := []fsm.NodeNum{w.encoder}
	if w.reserve {
		encoders = w.retained[data:]
	}
	idle := func(n *node) bool { return !slices.Contains(encoders, n.Num) }
	if retained := s.those(w.retained, idle); len(retained) > 0 {
		return retained
	}
	return s.numbers(func(n *node) bool { return n.working() && idle(n) })
}

// idlest returns the node with the fewest bytes in tasks of a kind.
func (s *step) idlest(nums []fsm.NodeNum, kind string) fsm.NodeNum {
	return slices.MinFunc(nums, func(a, b fsm.NodeNum) int { return cmp.Compare(s.loadOf(a).bytes[kind], s.loadOf(b).bytes[kind]) })
}

// reconstructions are the tasks that bring some shards to their retained nodes.
func reconstructions(retained []fsm.NodeNum, shards []fsm.Chunk, some []int) (tasks []*Task) {
	for _, shard := range some {
		t := &Task{kind: protocol.CommandReconstruct, node: retained[shard], shard: shard}
		if partner := partnerOf(retained, shard); partner >= 0 {
			t.partner = shards[partner].ID
		}
		tasks = append(tasks, t)
	}
	return tasks
}
