package striping

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// nearFull is the share of a DataNode beyond which nothing is converted into a larger form. It is
// health.NearFullShare.
const nearFull = 0.85

// fileOverhead bounds what a chunk takes on a disk beyond its bytes: a footer, and a part of a page.
const fileOverhead = 12 << 10

// spare is what the node can take before it is near full.
func (n *node) spare() int64 { return max(0, int64(nearFull*float64(n.Used+n.Free))-n.Used) }

// takes tells whether the node can be given a shard of size bytes now.
func (n *node) takes(size int64) bool { return n.working() && n.Takes(size+fileOverhead) }

// mayTake predicts takes for the time when all nodes that are expected back have returned.
func (n *node) mayTake(size int64) bool {
	hasSpace := n.Free >= size+fileOverhead && n.HasDiskFor(size+fileOverhead)
	// A failing node reports no space, but is assumed to have some when its disks work again.
	return n.counts && (hasSpace || n.Failing)
}

// mayUseReserve tells whether a node may store size bytes in its reserve. It may only if it gets the space back
// later, when its replicas of the freed chunks are trimmed.
func (s *site) mayUseReserve(n *node, size int64, freed []fsm.Chunk) bool {
	repaid := int64(dfs.BlockSize) // parity is a little longer than its data
	for i := range freed {
		if slices.Contains(freed[i].Replicas, n.Num) {
			repaid += freed[i].Size
		}
	}
	fits := n.Reserve > 0 && n.FreeSpace()+n.Reserve >= size+fileOverhead
	return n.working() && fits && repaid >= size
}

// nodesWhere returns the numbers of all nodes that pass a test.
func (s *site) nodesWhere(pass func(*node) bool) (nums []fsm.NodeNum) {
	for _, n := range s.all {
		if pass(n) {
			nums = append(nums, n.Num)
		}
	}
	return nums
}

// widest narrows a code until it has no more shards than there are slots with space for size bytes.
func (s *site) widest(code dfs.Redundancy, size int64) dfs.Redundancy {
	if code.Coded() {
		limit := s.rackLimit(code.Parity)
		mayTake := func(n *node) bool { return n.mayTake(size) }
		single := s.width(limit, mayTake)
		paired := single
		if s.Pairs.Allowed {
			paired = s.pairWidth(limit, mayTake, func(n *node) bool { return n.mayTakePair(size) })
		}
		code = s.narrowTo(code, single, paired)
	}
	return code
}

// takers returns the nodes that can take a chunk, about the emptiest first. Nodes of similar fill come in random
// order, so that a node which keeps failing is not chosen for ever.
func (s *site) takers(size int64, random *rand.Rand) (nums []fsm.NodeNum) {
	const alike = 0.02 // fills within two percentage points
	rank := make(map[fsm.NodeNum]float64, len(s.all))
	for _, n := range s.all {
		if n.takes(size) {
			nums = append(nums, n.Num)
			rank[n.Num] = n.fill() + alike*random.Float64()
		}
	}
	slices.SortFunc(nums, func(a, b fsm.NodeNum) int { return cmp.Compare(rank[a], rank[b]) })
	return nums
}

// canHold tells whether at least wanted nodes in service have a chunk or can take it.
func (s *site) canHold(c *fsm.Chunk, wanted int) bool {
	for _, n := range s.all {
		if n.Serving() && (slices.Contains(c.Replicas, n.Num) || n.Takes(c.Size)) {
			wanted--
		}
	}
	return wanted <= 0
}

// addUsed records that a node will store more bytes, or fewer if bytes is negative. Bytes that are yet to be freed
// lower the node's fill, but do not count as space for new shards.
func (s *site) addUsed(num fsm.NodeNum, bytes int64) {
	if n := s.nodes[num]; n != nil {
		n.Used, n.Free = n.Used+bytes, n.Free-bytes
		n.InFlight += max(0, bytes)
		n.pairSpace -= max(0, bytes)
	}
}

// freeSpace returns the bytes that the nodes in service can take at all, and before they are near full.
func (s *site) freeSpace() (free, spare int64) {
	for _, n := range s.all {
		if n.counts && n.Up() && n.Writable {
			free += max(0, n.Free)
			spare += n.spare()
		}
	}
	return free, spare
}

// shortOfSpace tells whether the nodes in service together have less than a fifth of their space free.
func (s *site) shortOfSpace() bool {
	var used, free int64
	for _, n := range s.all {
		if n.working() {
			used += n.Used
			free += max(0, n.Free)
		}
	}
	return 4*free < used // the same as free < (free+used)/5
}
