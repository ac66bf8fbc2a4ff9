package upload

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Budget limits the total size of the transfers that run at once. The nil Budget sets no limit.
type Budget struct {
	bytes                *semaphore.Weighted
	minWeight, maxWeight int64 // bounds of the bytes that one transfer counts as
}

// NewBudget returns a Budget of so many bytes. It always lets minTransfers run at once, however large they are,
// and never more than maxTransfers, however small.
func NewBudget(bytes, minTransfers, maxTransfers int64) *Budget {
	return &Budget{bytes: semaphore.NewWeighted(bytes), minWeight: bytes / maxTransfers, maxWeight: bytes / minTransfers}
}

// Take waits until a transfer of size bytes fits. A negative size means unknown. Take fails only when ctx ends.
// The caller calls release when the transfer has ended.
func (b *Budget) Take(ctx context.Context, size int64) (release func(), _ error) {
	if b == nil {
		return func() {}, nil
	}
	if size < 0 {
		size = b.maxWeight
	}
	size = min(max(size, b.minWeight), b.maxWeight)
	if err := b.bytes.Acquire(ctx, size); err != nil {
		return nil, err
	}
	return func() { b.bytes.Release(size) }, nil
}
