package plan

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/clusterconfig"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// This file is what a NameNode knows about pairs: two shards of one stripe that a DataNode keeps on
// different disks. The documentation of package striping has the rules that make pairs safe.
// A slot is a place for one shard of a stripe: a DataNode has one, or two if it may keep a pair.
// Package striping decides where pairs are made, and package repair counts what they survive.

// PairView is the setting shards-per-server, and what the DataNodes have reported. The zero value is a
// cluster that never had pairs.
type PairView struct {
	Allowed bool // the setting is 2
	Used    bool // it is or once was, so there may be pairs

	Nodes map[fsm.NodeNum]PairNode // those that this leader has heard
}

// PairNode is the last report of a DataNode.
type PairNode struct {
	protocol.PairReport // Shared is sorted
	// Recovering says that the node has lost its second slot too recently to re-encode stripes for that.
	Recovering bool
}

// PairViewOf returns the view of a NameNode that has heard no DataNode.
func PairViewOf(state *fsm.State) PairView {
	values, _ := state.Config()
	allowed, used := clusterconfig.Table(values).Pairs()
	return PairView{Allowed: allowed, Used: used}
}

// MayExist tells whether stripes with a parity may have pairs.
func (v *PairView) MayExist(parity uint8) bool { return v.Used && dfs.ShardsPerNode(int(parity)) > 1 }

// Protect tells whether a stripe may rely on pairs. The replicas that a dissolving stripe gets lie on any disk.
func (v *PairView) Protect(stripe *fsm.Stripe) bool {
	return v.MayExist(stripe.Parity) && stripe.Phase == fsm.Sealed
}

// Made tells whether stripes of a code get pairs on so many DataNodes. Files are written as replicas
// first, so there must be enough for those.
func (v *PairView) Made(code dfs.Redundancy, nodes int) bool {
	return v.Allowed && v.MayExist(code.Parity) && code.Coded() && nodes >= code.Replication() && nodes < code.Width()
}

// Keeps tells whether the pairs on a DataNode may stay there. They may while the node has not reported yet.
func (v *PairView) Keeps(num fsm.NodeNum) bool {
	n, heard := v.Nodes[num]
	return v.Allowed && (!heard || n.Slots > 1 || n.Recovering)
}

// Unchecked tells whether a DataNode that is not down may have pairs on one disk without knowing it.
func (v *PairView) Unchecked(n *fsm.Node) bool {
	return v.Used && n.Liveness != fsm.Down && n.Chunks > 0 && !v.Nodes[n.Num].PairsChecked
}

// Promise changes nothing. It returns how many disk losses users are told that the data survives, given the
// counted margins in servers and in disks. While a pair is or may be on one disk, it returns the margin in servers,
// because the count in disks may be older than the DataNodes' reports.
func (v *PairView) Promise(nodes []fsm.Node, inServers, inDisks int) int {
	for i := range nodes {
		n := &nodes[i]
		if v.Unchecked(n) || n.Liveness != fsm.Down && v.Nodes[n.Num].SharedPairs > 0 {
			return inServers
		}
	}
	return inDisks
}

// OnOneDisk tells whether a DataNode has reported a pair among some shards on one disk. If it has more
// such pairs than it lists, all of its pairs count.
func (v *PairView) OnOneDisk(num fsm.NodeNum, shards []fsm.Chunk) bool {
	n := v.Nodes[num]
	return n.SharedPairs > int64(len(n.Shared)) || slices.ContainsFunc(shards, func(c fsm.Chunk) bool {
		_, listed := slices.BinarySearch(n.Shared, c.ID)
		return listed
	})
}

// SoleHolders counts for each DataNode the shards that no other has. holders lists the DataNodes of each shard.
func SoleHolders(holders [][]fsm.NodeNum) map[fsm.NodeNum]int {
	counts := make(map[fsm.NodeNum]int, len(holders))
	for _, nums := range holders {
		if len(nums) == 1 {
			counts[nums[0]]++
		}
	}
	return counts
}

// PairsIn tells whether a stripe has a pair: two shards that only one DataNode holds.
func PairsIn(holders [][]fsm.NodeNum) bool {
	for _, count := range SoleHolders(holders) {
		if count > 1 {
			return true
		}
	}
	return false
}

// ShardMargin returns how many more of its shards a stripe may lose. That is its margin in disks if
// no two shards share one.
func ShardMargin(holders [][]fsm.NodeNum, parity uint8) int {
	margin := int(parity)
	for _, nums := range holders {
		if len(nums) == 0 {
			margin--
		}
	}
	return margin
}

// Sharing returns how many shards of a stripe must be taken to share a disk with another. Live are the
// holders of each shard.
func (v *PairView) Sharing(shards []fsm.Chunk, live [][]fsm.NodeNum) (sharing int) {
	for num, count := range SoleHolders(live) {
		// With more shards than slots, or a reported pair on one disk, assume that the node has them all on one disk.
		if count > dfs.MaxShardsPerNode || count > 1 && v.OnOneDisk(num, shards) {
			sharing += count - 1
		}
	}
	return max(sharing, beyondSlots(live))
}

// beyondSlots returns by how many the shards outnumber the slots of their holders. That happens when
// a replica is lost before the others are trimmed: those may lie on any disk.
func beyondSlots(live [][]fsm.NodeNum) (count int) {
	held := make(map[fsm.NodeNum]int, len(live))
	for _, nums := range live {
		count += min(1, len(nums)) // one for each shard that has a holder
		for _, num := range nums {
			held[num]++
		}
	}
	for _, shards := range held {
		count -= min(shards, dfs.MaxShardsPerNode)
	}
	return max(0, count)
}
