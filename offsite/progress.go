package offsite

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

// Progress is how far a long operation has come. Others may read it meanwhile.
type Progress struct {
	Items atomic.Int64 // files or objects that were looked at
	Bytes atomic.Int64 // of data that was moved
}

// The weight of a file is its size, but at least minWeight and at most maxWeight. Workers run at once until their
// files' weights add up to fileBudget: 128 small files, which fill the batches of the client, or 4 large ones.
const (
	fileBudget = 64 << 20
	minWeight  = fileBudget / 128
	maxWeight  = fileBudget / 4
)

// Workers works on several files at once, and stops at the first error.
type Workers struct {
	ctx    context.Context
	group  *errgroup.Group
	budget *semaphore.Weighted
}

// NewWorkers returns Workers and the context for their work, which ends at the first error or when Wait returns. The
// caller must call Wait.
func NewWorkers(ctx context.Context) (*Workers, context.Context) {
	group, ctx := errgroup.WithContext(ctx)
	return &Workers{ctx, group, semaphore.NewWeighted(fileBudget)}, ctx
}

// Go waits until the budget has room for a file of the given size, and then starts work in a goroutine. It fails
// once other work has failed.
func (w *Workers) Go(size int64, work func() error) error {
	weight := min(max(size, minWeight), maxWeight)
	if err := w.budget.Acquire(w.ctx, weight); err != nil {
		return context.Cause(w.ctx)
	}
	w.group.Go(func() error {
		defer w.budget.Release(weight)
		return work()
	})
	return nil
}

// drain waits for the work that was started, by taking the whole budget. Unlike after Wait, more work may follow.
func (w *Workers) drain() error {
	if err := w.budget.Acquire(w.ctx, fileBudget); err != nil {
		return context.Cause(w.ctx)
	}
	w.budget.Release(fileBudget)
	return nil
}

// Wait waits for all work, and returns the first error. failure is the caller's own error, or nil. It counts like an
// error of the work, so it cancels the work that is under way.
func (w *Workers) Wait(failure error) error {
	w.group.Go(func() error { return failure })
	return w.group.Wait()
}
