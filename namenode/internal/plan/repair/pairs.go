package repair

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// shardMargin is Margin, except that the shards of a pair count separately.
func (f *fleet) shardMargin(holders [][]fsm.NodeNum, index int, stripe *fsm.Stripe) int {
	margin := Margin(holders, index, int(stripe.Parity))
	if f.view.Pairs.Protect(stripe) {
		return max(margin, plan.ShardMargin(holders, stripe.Parity))
	}
	return margin
}

// evaluatePairs notes which DataNodes have more shards of a stripe than they can keep apart.
func (f *fleet) evaluatePairs(s *stripeHealth) {
	for num, count := range plan.SoleHolders(s.live) {
		switch {
		case count == 1: // no pair
		case count == dfs.MaxShardsPerNode && f.view.Pairs.OnOneDisk(num, s.shards):
			s.onOneDisk = append(s.onOneDisk, num)
		case count > dfs.MaxShardsPerNode, !f.view.Pairs.Keeps(num):
			s.overloaded = append(s.overloaded, num)
		}
	}
	slices.Sort(s.onOneDisk)
	slices.Sort(s.overloaded)
	s.sharing = f.view.Pairs.Sharing(s.shards, s.live)
	s.paired = plan.PairsIn(s.live) || f.getsPairs(s.stripe)
}

// getsPairs tells whether the cluster has so few nodes that the stripe is to be stored with pairs.
func (f *fleet) getsPairs(stripe *fsm.Stripe) bool {
	return stripe.Phase != fsm.Dissolving && f.view.Pairs.Made(stripe.Code(), f.inService)
}

// lastingMargin is the margin of a chunk, without the replicas that coding in pairs is about to trim.
// The status shows it until the next survey.
func (f *fleet) lastingMargin(p *Problem) int {
	if p.Stripe != nil && f.getsPairs(p.Stripe) {
		return min(p.Margin, int(p.Stripe.Parity)-1) // the loss of a node with a pair takes two shards
	}
	return p.Margin
}

// withoutFreeSlot returns the DataNodes that can take no further shard of a stripe.
func (s *stripeHealth) withoutFreeSlot() []fsm.NodeNum {
	all := slices.Concat(s.live...)
	if !s.paired {
		return all
	}
	var full []fsm.NodeNum
	for i, num := range all {
		if slices.Contains(all[:i], num) { // its second shard
			full = append(full, num)
		}
	}
	return full
}
