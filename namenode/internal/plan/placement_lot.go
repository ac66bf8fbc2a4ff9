package plan

import (
	"cmp"
	"math/bits"
	"slices"
)

// ByLot returns DataNodes in a pseudo-random order that the seed lot determines. Two nodes have the same order
// whichever others are with them (rendezvous hashing: Thaler and Ravishankar, 1996). With the ID of a chunk as
// the lot, it is the order of the chunk's pipeline.
func ByLot[Num ~uint32](nums []Num, lot uint64) []Num {
	rank := func(num Num) uint64 {
		const odd = 0x9e3779b97f4a7c15
		high, low := bits.Mul64((lot+1)*odd, (uint64(num)+1)*odd)
		return (high ^ low) * odd
	}
	nums = slices.Clone(nums)
	slices.SortFunc(nums, func(a, b Num) int { return cmp.Compare(rank(a), rank(b)) })
	return nums
}
