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

// Files are worked on at once until their weights add up to fileBudget: 128 small ones, which fill
// the batches of the client, or 4 large ones.
const (
	fileBudget = 64 << 20
	lightest   = fileBudget / 128
	heaviest   = fileBudget / 4
)

// Workers works on several files at once, and stops at the first error.
type Workers struct {
	ctx    context.Context
	group  *errgroup.Group
	budget *semaphore.Weighted
}

// NewWorkers also returns the context of the work. The caller must call Wait.
func NewWorkers(ctx context.Context) (*Workers, context.Context) {
	group, ctx := errgroup.WithContext(ctx)
	return &Workers{ctx, group, semaphore.NewWeighted(fileBudget)}, ctx
}

// Go waits until the budget allows, and starts the work on a file of a size. It fails once other work has failed.
func (w *Workers) Go(size int64, work func() error) error {
	weight := min(max(size, lightest), heaviest)
	if err := w.budget.Acquire(w.ctx, weight); err != nil {
		return context.Cause(w.ctx)
	}
	w.group.Go(func() error {
		defer w.budget.Release(weight)
		return work()
	})
	return nil
}

// drain waits for the work that was started.
func (w *Workers) drain() error {
	if err := w.budget.Acquire(w.ctx, fileBudget); err != nil {
		return context.Cause(w.ctx)
	}
	w.budget.Release(fileBudget)
	return nil
}

// Wait ends the work if the caller has failed, waits for it, and returns the first error.
func (w *Workers) Wait(failure error) error {
	w.group.Go(func() error { return failure })
	return w.group.Wait()
}
