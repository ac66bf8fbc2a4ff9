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
	Allowed bool // the setting is 2, so new pairs may be made
	Used    bool // the setting is 2 or once was, so there may be pairs

	Nodes map[fsm.NodeNum]PairNode // those that this leader has heard
}

// PairNode is the last report of a DataNode.
type PairNode struct {
	protocol.PairReport // Shared is sorted
	// Recovering says that the node has lost its second slot only recently, so its stripes are not re-encoded yet.
	Recovering bool
}

// PairViewOf returns the view of a NameNode that has heard no DataNode.
func PairViewOf(state *fsm.State) PairView {
	values, _ := state.Config()
	allowed, used := clusterconfig.Table(values).Pairs()
	return PairView{Allowed: allowed, Used: used}
}

// MayExist tells whether stripes with that many parity shards may have pairs.
func (v *PairView) MayExist(parity uint8) bool { return v.Used && dfs.ShardsPerNode(int(parity)) > 1 }

// Protect tells whether a stripe may rely on its pairs being on different disks. Only a sealed stripe may: a
// dissolving stripe gets ordinary replicas, which a DataNode puts on any disk.
func (v *PairView) Protect(stripe *fsm.Stripe) bool {
	return v.MayExist(stripe.Parity) && stripe.Phase == fsm.Sealed
}

// Made tells whether new stripes of a code get pairs in a cluster with that many DataNodes.
func (v *PairView) Made(code dfs.Redundancy, nodes int) bool {
	if !v.Allowed || !v.MayExist(code.Parity) || !code.Coded() {
		return false
	}
	enoughForReplicas := nodes >= code.Replication() // files are written as replicas first
	fewerThanShards := nodes < code.Width()
	return enoughForReplicas && fewerThanShards
}

// Keeps tells whether the pairs on a DataNode may stay there. They may while the node has not reported yet.
func (v *PairView) Keeps(num fsm.NodeNum) bool {
	n, heard := v.Nodes[num]
	hasSecondSlot := n.Slots > 1 || n.Recovering
	return v.Allowed && (hasSecondSlot || !heard)
}

// Unchecked tells whether a DataNode that is not down may have pairs on one disk without knowing it.
func (v *PairView) Unchecked(n *fsm.Node) bool {
	mayHavePairs := v.Used && n.Chunks > 0
	return mayHavePairs && n.Liveness != fsm.Down && !v.Nodes[n.Num].PairsChecked
}

// Promise returns the number of disk losses that users are told their data survives. inServers and inDisks are the
// margins that were counted in servers and in disks. The result is inDisks, unless some pair is or may be on one
// disk. Then it is the safer inServers, because the count in disks may be older than the DataNodes' reports.
func (v *PairView) Promise(nodes []fsm.Node, inServers, inDisks int) int {
	for i := range nodes {
		n := &nodes[i]
		hasPairOnOneDisk := n.Liveness != fsm.Down && v.Nodes[n.Num].SharedPairs > 0
		if hasPairOnOneDisk || v.Unchecked(n) {
			return inServers
		}
	}
	return inDisks
}

// OnOneDisk tells whether a DataNode has reported that one of the given shards is on the same disk as its partner.
// If the report lists only some of the node's pairs that share a disk, OnOneDisk assumes that it is so.
func (v *PairView) OnOneDisk(num fsm.NodeNum, shards []fsm.Chunk) bool {
	n := v.Nodes[num]
	listTruncated := n.SharedPairs > int64(len(n.Shared))
	return listTruncated || slices.ContainsFunc(shards, func(c fsm.Chunk) bool {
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

// Sharing returns how many shards of a stripe must be assumed to share a disk with another shard, not counting the
// first shard on each such disk. live lists the live DataNodes that hold each shard.
func (v *PairView) Sharing(shards []fsm.Chunk, live [][]fsm.NodeNum) (sharing int) {
	for num, count := range SoleHolders(live) {
		// With more shards than slots, or a reported pair on one disk, assume that the node has them all on one disk.
		pairOnOneDisk := count > 1 && v.OnOneDisk(num, shards)
		if count > dfs.MaxShardsPerNode || pairOnOneDisk {
			sharing += count - 1
		}
	}
	return max(sharing, beyondSlots(live))
}

// beyondSlots returns by how many the live shards outnumber the slots of their holders, or 0. That can happen while
// shards still have several replicas, if a DataNode is lost: the remaining replicas may lie on any disk.
func beyondSlots(live [][]fsm.NodeNum) int {
	liveShards, slots := 0, 0
	held := make(map[fsm.NodeNum]int, len(live))
	for _, nums := range live {
		if len(nums) > 0 {
			liveShards++
		}
		for _, num := range nums {
			held[num]++
		}
	}
	for _, shards := range held {
		slots += min(shards, dfs.MaxShardsPerNode)
	}
	return max(0, liveShards-slots)
}
