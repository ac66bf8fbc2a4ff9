package dfs

// BatchCost is the cost of one batch of background work. A batch is one chunk of the default size, or up to BatchCost
// small chunks, which share their requests and their fsync.
const BatchCost = 256

// CostOf returns the cost of copying or verifying a chunk of size bytes, from 1 to BatchCost.
func CostOf(size int64) int {
	const unit = DefaultChunkSize / BatchCost
	units := (size + unit - 1) / unit // rounded up
	return int(min(max(units, 1), BatchCost))
}
