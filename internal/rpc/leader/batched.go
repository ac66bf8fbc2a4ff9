package leader

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// Batched makes calls with requests of type Q and responses of type A. The first try of a call shares a batch with
// concurrent calls, and goes to the last known leader. All further tries are plain requests, as in Caller.Do.
//
// Batched is an interface only to save build time: a generic struct would be compiled again in every package that
// imports one of its users.
type Batched[Q, A any] interface {
	// Do is Caller.Do for a request that may join a batch. If the batch gives no final result, Do retries with the
	// Request that unbatched returns. That Request must have no Out, and the same request ID, if there is one.
	Do(ctx context.Context, request Q, unbatched func() Request) (A, error)
	// Carry sends the requests as one batch, without queueing or retries; see batch.Lane.Carry.
	Carry(ctx context.Context, requests []Q) []frame.Result[A]
}

type batched[Q, A any] struct {
	*batch.Lane[item[Q], A]
	caller *Caller
	kind   *frame.Kind[Q, A]
}

// item is a request, and the user on whose behalf it is made ("" for the caller itself).
type item[Q any] struct {
	request Q
	behalf  string
}

func itemOf[Q any](ctx context.Context, request Q) item[Q] {
	return item[Q]{request, dfs.BehalfIn(ctx)}
}

func (b *batched[Q, A]) Carry(ctx context.Context, requests []Q) []frame.Result[A] {
	items := make([]item[Q], len(requests))
	for i := range requests {
		items[i] = itemOf(ctx, requests[i])
	}
	return b.Lane.Carry(ctx, items)
}

// NewBatched returns the Batched for a kind of batch to NameNodes.
func NewBatched[Q, A any](c *Caller, crew *batch.Crew, kind *frame.Kind[Q, A]) Batched[Q, A] {
	return newBatched(c, crew, kind)
}

func newBatched[Q, A any](c *Caller, crew *batch.Crew, kind *frame.Kind[Q, A]) *batched[Q, A] {
	b := &batched[Q, A]{caller: c, kind: kind}
	b.Lane = batch.NewLane(crew, b.sendAll)
	return b
}

func (b *batched[Q, A]) Do(ctx context.Context, request Q, unbatched func() Request) (A, error) {
	begun := time.Now()
	leader := b.caller.known.lastLeader()
	response, batchErr := b.Ask(ctx, itemOf(ctx, request))
	if isFinal(batchErr) {
		return response, batchErr
	}
	plain := unbatched()
	out := new(A)
	plain.Out = out
	t, err := b.caller.newTask(ctx, b.kind.Alone, plain)
	if err != nil {
		return response, err
	}
	t.begun = begun // the batch was the first try
	err = b.retry(ctx, t, leader, batchErr)
	return *out, err
}

// isFinal tells whether the result of an item is final, because the state machine has accepted or refused it.
func isFinal(result error) bool {
	switch dfs.CodeOf(result) {
	case "", dfs.NotFound, dfs.Exists, dfs.IsDirectory, dfs.NotDirectory, dfs.NotEmpty, dfs.IsSymlink, dfs.Forbidden, dfs.Conflict,
		dfs.ACLsDisabled, dfs.CrossDevice, dfs.Retained, dfs.NoSuchBucket, dfs.NoSuchKey, dfs.NoSuchVersion:
		return true
	}
	return false
}

// retry records batchErr as the failure of the task's first try, and continues the call with plain requests. leader
// is the address that the batch went to.
func (b *batched[Q, A]) retry(ctx context.Context, t *task, leader string, batchErr error) error {
	var lost *lostBatch
	switch {
	case errors.Is(batchErr, frame.ErrAlone): // the item was not processed, so there is no failure to record
	case errors.As(batchErr, &lost): // the whole batch has failed
		t.recordFailure(lost.baseURL, lost.verdict)
	case errors.Is(batchErr, ctx.Err()): // the caller's time is over, and the batch may still take effect
		t.recordFailure(leader, verdict{err: dfs.Errorf(dfs.Timeout, "no response yet"), mayHaveApplied: true})
	default: // the NameNode has rejected this item
		code := dfs.CodeOf(batchErr)
		mayHaveApplied := code == dfs.UnknownOutcome || code == dfs.Timeout
		t.recordFailure(leader, verdict{err: batchErr, rejected: true, mayHaveApplied: mayHaveApplied})
	}
	return b.caller.do(ctx, t)
}

// lostBatch is the result of each item of a batch that has failed as a whole.
type lostBatch struct{ failure }

func (l *lostBatch) Error() string { return l.reason() }

// sendAll splits the items by user, and sends one batch for each user concurrently, because a NameNode authorizes a
// whole batch as the request of one user.
func (b *batched[Q, A]) sendAll(ctx context.Context, items []item[Q]) []frame.Result[A] {
	requestsOf := func(behalf string) []Q {
		requests := make([]Q, 0, len(items))
		for i := range items {
			if items[i].behalf == behalf {
				requests = append(requests, items[i].request)
			}
		}
		return requests
	}
	if requests := requestsOf(items[0].behalf); len(requests) == len(items) { // there is only one user
		return b.send(ctx, items[0].behalf, requests)
	}
	results := frame.Failed[A](len(items), frame.ErrAlone)
	var sending sync.WaitGroup
	for first := range items {
		behalf := items[first].behalf
		if slices.ContainsFunc(items[:first], func(earlier item[Q]) bool { return earlier.behalf == behalf }) {
			continue // this user's batch is on its way already
		}
		sending.Go(func() {
			// Put each result at the index of its item. If send returns nil, the items keep frame.ErrAlone.
			remaining := b.send(ctx, behalf, requestsOf(behalf))
			for i := first; i < len(items) && len(remaining) > 0; i++ {
				if items[i].behalf == behalf {
					results[i] = remaining[0]
					remaining = remaining[1:]
				}
			}
		})
	}
	sending.Wait()
	return results
}

// send makes one try of one user's batch at the last known leader. It returns nil if the batch was refused as a
// whole, which makes the batch.Lane pause batching. A result of frame.ErrAlone has the item retried without a batch.
func (b *batched[Q, A]) send(ctx context.Context, behalf string, requests []Q) (results []frame.Result[A]) {
	c, route := b.caller, b.kind.Route
	leader := c.known.lastLeader()
	if leader == "" {
		return frame.Failed[A](len(requests), frame.ErrAlone)
	}
	t := &task{
		route: route, body: b.kind.Encode(requests), timeout: c.timeoutOf(route), setting: c.setting,
		behalf: behalf, relayed: c.relayed, failsOver: true, batch: true,
	}
	accepted := false // a 2xx response has begun
	t.read = func(body io.Reader, length int64) (err error) {
		accepted = true
		results, err = b.kind.ReadResults(body, length, len(requests))
		return err
	}
	v := c.try(ctx, t, leader)
	if v.err == nil {
		c.recordLeader(ctx, leader)
		return results
	}
	if accepted || dfs.CodeOf(v.err) == dfs.Internal {
		v.mayHaveApplied = true
	}
	switch {
	case v.mayHaveApplied: // the retries must know that, so the items get the verdict
	case dfs.CodeOf(v.err) == dfs.OverLimit: // overload is no reason to pause batching
	case v.rejected && behalf != "": // the rejection of one user must not pause batching for all users
		return frame.Failed[A](len(requests), frame.ErrAlone)
	case v.rejected || v.foreign:
		return nil
	}
	return frame.Failed[A](len(requests), &lostBatch{failure{leader, v}})
}
