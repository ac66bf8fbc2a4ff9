package dfs

// BatchCost is the cost of one batch of background work: of one chunk of the default size, or of
// this many small ones, which share their requests and their fsync.
const BatchCost = 256

// CostOf returns the cost of copying or verifying a chunk of size bytes, from 1 to BatchCost.
func CostOf(size int64) int {
	const unit = DefaultChunkSize / BatchCost
	return int(min(max((size+unit-1)/unit, 1), BatchCost))
}
