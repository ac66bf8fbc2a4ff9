package upload

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Budget lets transfers go on at once while their sizes fit into a number of bytes. The nil Budget lets all.
type Budget struct {
	bytes       *semaphore.Weighted
	least, most int64 // that one transfer counts as
}

// NewBudget returns a Budget of so many bytes. It always lets fewest transfers run at once, however large they are,
// and never more than most, however small.
func NewBudget(bytes, fewest, most int64) *Budget {
	return &Budget{bytes: semaphore.NewWeighted(bytes), least: bytes / most, most: bytes / fewest}
}

// Take waits until a transfer fits, whose size is negative if it is unknown. It fails only when ctx ends.
// The caller calls give when the transfer has ended.
func (b *Budget) Take(ctx context.Context, size int64) (give func(), _ error) {
	if b == nil {
		return func() {}, nil
	}
	if size < 0 {
		size = b.most
	}
	size = min(max(size, b.least), b.most)
	if err := b.bytes.Acquire(ctx, size); err != nil {
		return nil, err
	}
	return func() { b.bytes.Release(size) }, nil
}
