package transfer

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// isolated is a failure that is part of everyday use and concerns only its own entry, such as a
// file that keeps changing. It does not block deletion, or a busy tree would only ever grow.
type isolated struct{ error }

func (e isolated) Unwrap() error { return e.error }

// reporter counts the steps of a run and passes them on, one at a time.
type reporter struct {
	callback func(Step) // may be nil
	stop     context.CancelCauseFunc

	mu             sync.Mutex // held for the callbacks and what follows
	summary        Summary
	unsafeToDelete bool // after a failure, the target may have the only good copy of something
}

func (r *reporter) report(step Step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch step.Action {
	case Copied:
		r.summary.Copied++
		r.summary.Bytes += step.Bytes
	case Failed:
		r.summary.Failed++
		if blocksDeletion(step.Err) {
			r.unsafeToDelete = true
		}
	}
	if r.callback != nil {
		r.callback(step)
	}
}

// blocksDeletion tells whether a failure makes deleting unsafe. Three failures do not: an isolated one, metadata that
// was not kept, and a private entry that the caller may not read.
func blocksDeletion(err error) bool {
	harmless := errors.As(err, new(isolated)) || errors.Is(err, posix.ErrNotKept) || dfs.ReasonOf(err) == dfs.Closed
	return !harmless
}

func (r *reporter) notice(where string, what error) {
	r.report(Step{Action: Noticed, Path: where, Err: what})
}

func (r *reporter) count(counter *int64, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*counter += n
}

// fail reports an error, unless it is nil, and stops the run when all other files would meet it, too.
func (r *reporter) fail(ctx context.Context, where string, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	switch client.CodeOf(err) {
	case client.ErrNoSpace, client.ErrUnauthenticated:
		r.stop(err)
	}
	r.report(Step{Action: Failed, Path: where, Err: err})
}

// parallel calls work for each item, on several goroutines. work must report its own errors. parallel only watches
// them, and stops the run if the cluster has not responded for many items in a row.
func (r *reporter) parallel(ctx context.Context, items []*item, workers int, work func(*item) error) {
	var taken atomic.Int64 // how many items the workers have taken
	var unansweredInARow atomic.Int64
	var all sync.WaitGroup
	for range min(workers, len(items)) {
		all.Go(func() {
			for {
				i := taken.Add(1) - 1
				if i >= int64(len(items)) || ctx.Err() != nil {
					return
				}
				err := work(items[i])
				if !unanswered(err) {
					unansweredInARow.Store(0)
				} else if unansweredInARow.Add(1) >= 2*int64(workers) { // about two for each worker
					r.stop(err)
				}
			}
		})
	}
	all.Wait()
}

func unanswered(err error) bool {
	return slices.Contains([]client.Code{client.ErrUnavailable, client.ErrTimeout, client.ErrUnknownOutcome}, client.CodeOf(err))
}
