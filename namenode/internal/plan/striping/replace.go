package striping

import (
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
)

// inUse returns the shards that files use: the data chunks that are not deleted.
func inUse(shards []fsm.Chunk) []fsm.Chunk {
	return slices.DeleteFunc(slices.Clone(shards), func(c fsm.Chunk) bool { return c.Refs == 0 })
}

// replaceable tells whether the chunks of a stripe that are in use can get new parity in place.
func (s *site) replaceable(stripe *fsm.Stripe, shards []fsm.Chunk) bool {
	return len(inUse(shards)) >= 2 && s.margin(stripe, shards) >= 0
}

// layOutReplacement plans a stripe over those chunks of an old stripe that are still in use. It returns nil
// if the old stripe cannot be replaced, or if there is no space for the new parity.
func (s *site) layOutReplacement(f *Findings, stripe *fsm.Stripe, shards []fsm.Chunk, random *rand.Rand) *layout {
	data := inUse(shards)
	// A chunk may need more protection than the code gives, and get it from the parity and extra replicas together.
	reliesOnBoth := func(c fsm.Chunk) bool {
		return len(c.Replicas) > 1 && f.replicationOf(stripe, c.ID) > stripe.Code().Replication()
	}
	if !s.replaceable(stripe, shards) || slices.ContainsFunc(data, reliesOnBoth) {
		return nil
	}
	limit := s.rackLimitToKeep(shards, stripe.Parity)
	if l := s.layOut(data, stripe.Parity, limit, shards, random); l != nil {
		return l
	}
	// The new stripe may exceed the rack limit only if the old stripe does not meet it either.
	if s.match(s.holders(shards, (*node).Serving), stripe.Parity, limit).complete() {
		return nil
	}
	return s.layOut(data, stripe.Parity, noLimit, shards, random)
}

// replace begins stripes that take the place of others. Each frees more than it takes, so this waits
// for no other work.
func (s *step) replace() {
	f := s.findings
	if s.Outdated || s.Partition {
		f.toReplace = nil
	}
	limit := s.encodingLimit()
	for ; len(f.toReplace) > 0 && s.encoding < limit && s.takeVisit(); f.toReplace = f.toReplace[1:] {
		stripe := s.stripe(f.toReplace[0])
		if stripe == nil || s.active[stripe.ID] != nil || s.beingReplaced(stripe) {
			continue
		}
		if l := s.layOutReplacement(f, stripe, s.State.ShardsOf(stripe), s.random); l != nil {
			s.begin(&fsm.ReplaceStripe{Stripe: stripe.ID, Data: l.data()}, l)
			s.replacing = append(s.replacing, stripe.ID)
		}
	}
}

// beingReplaced tells whether a stripe must be left alone: its replacement has chosen the retained nodes.
func (s *step) beingReplaced(stripe *fsm.Stripe) bool {
	return s.State.BeingReplaced(stripe.ID) || slices.Contains(s.replacing, stripe.ID)
}
