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

	mu      sync.Mutex // held for the callbacks and what follows
	summary Summary
	unsafe  bool // after a failure, the target may have the only good copy of something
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
		// Three failures are harmless: an isolated one, metadata that was not kept, and a private entry that the
		// caller may not read.
		r.unsafe = r.unsafe || !errors.As(step.Err, new(isolated)) && !errors.Is(step.Err, posix.ErrNotKept) && dfs.ReasonOf(step.Err) != dfs.Closed
	}
	if r.callback != nil {
		r.callback(step)
	}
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

// parallel works on items with several goroutines. Work reports its own errors; when they say
// again and again that the cluster does not respond, the run stops.
func (r *reporter) parallel(ctx context.Context, items []*item, workers int, work func(*item) error) {
	var next, silences atomic.Int64 // silences counts the items in a row that got no response
	var all sync.WaitGroup
	for range min(workers, len(items)) {
		all.Go(func() {
			for i := next.Add(1); i <= int64(len(items)) && ctx.Err() == nil; i = next.Add(1) {
				if err := work(items[i-1]); !unanswered(err) {
					silences.Store(0)
				} else if silences.Add(1) >= 2*int64(workers) { // about two for each worker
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
