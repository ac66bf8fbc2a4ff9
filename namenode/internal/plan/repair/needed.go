package repair

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// OnlyOn counts the chunks of files that a node holds, and no other live node does. A coded chunk counts
// when it cannot be read without the node, and the node holds a shard of its stripe.
func OnlyOn(view View, num fsm.NodeNum) int64 {
	f := newFleet(&view)
	only := make(map[dfs.ChunkID]bool) // several files may use one
	for file := range view.Files {
		for i := range file.Contents {
			if c := &file.Contents[i]; f.needs(c, num) && view.reportsLossOf(c.ID) {
				only[c.ID] = true
			}
		}
	}
	return int64(len(only))
}

// needs tells whether a chunk depends on the node num, as OnlyOn defines it.
func (f *fleet) needs(c *fsm.Chunk, num fsm.NodeNum) bool {
	p := Problem{Chunk: *c}
	if f.view.Stripe != nil {
		p.Stripe = f.view.Stripe(c.ID)
	}
	if !p.Coded() {
		return slices.Contains(c.Replicas, num) && !f.anyLiveExcept(num, c.Replicas)
	}
	s := f.healthOf(p.Stripe)
	others := make([][]fsm.NodeNum, len(s.live)) // by shard: its live holders without num
	for i, live := range s.live {
		others[i] = slices.DeleteFunc(slices.Clone(live), func(other fsm.NodeNum) bool { return other == num })
	}
	holdsShard := slices.ContainsFunc(s.shards, func(c fsm.Chunk) bool { return slices.Contains(c.Replicas, num) })
	return holdsShard && Margin(others, slices.Index(p.Stripe.Data, c.ID), int(p.Stripe.Parity)) < 0
}

// anyLiveExcept tells whether one of the nodes besides num is live.
func (f *fleet) anyLiveExcept(num fsm.NodeNum, nodes []fsm.NodeNum) bool {
	return slices.ContainsFunc(nodes, func(other fsm.NodeNum) bool { return other != num && f.node(other).Live() })
}
