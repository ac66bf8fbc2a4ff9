package repair

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode/internal/plan"
)

// WorstMargin returns how many more DataNodes the least protected file or version at and below a path can
// lose: -1 if it is unreadable, and nil if there is no data. Excess replicas do not count.
func WorstMargin(s *fsm.State, path dfs.Path) *int {
	return WorstDiskMargin(s, path, new(plan.PairView)) // without pairs, losses are counted in DataNodes
}

// WorstDiskMargin is WorstMargin counted in disks. The two differ only for stripes with pairs.
func WorstDiskMargin(s *fsm.State, path dfs.Path, known *plan.PairView) (lowest *int) {
	live := make(map[fsm.NodeNum]bool)
	for _, n := range s.Nodes() {
		live[n.Num] = n.Liveness != fsm.Down
	}
	for file := range s.WalkDistinct {
		if !file.Within(path) {
			continue
		}
		for _, c := range file.Contents {
			margin := min(marginOf(s, c, live, known), file.Replication-1)
			if lowest == nil || margin < *lowest {
				lowest = new(margin)
			}
		}
	}
	return lowest
}

// marginOf returns how many more disks a chunk can lose. It overwrites the elements of c.Replicas.
func marginOf(s *fsm.State, c fsm.Chunk, live map[fsm.NodeNum]bool, known *plan.PairView) int {
	holdersOf := func(c fsm.Chunk) []fsm.NodeNum {
		return slices.DeleteFunc(c.Replicas, func(num fsm.NodeNum) bool { return !live[num] })
	}
	stripe := s.StripeOf(c.ID)
	if stripe == nil || stripe.Phase == fsm.Encoding {
		return len(holdersOf(c)) - 1
	}
	var holders [][]fsm.NodeNum
	shards := s.ShardsOf(stripe)
	for _, shard := range shards {
		holders = append(holders, holdersOf(shard))
	}
	margin := Margin(holders, slices.Index(stripe.Data, c.ID), int(stripe.Parity))
	if known.Protect(stripe) {
		return max(margin, plan.ShardMargin(holders, stripe.Parity)-known.Sharing(shards, holders))
	}
	return margin
}
