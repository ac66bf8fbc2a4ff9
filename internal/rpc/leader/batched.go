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

// Batched makes calls of one kind whose first try goes to the last leader in a batch. All
// further tries are those of Caller.Do, so there is one way to follow a leader and to fail.
// It is an interface so that its users' importers do not compile it again; see fsm/internal/ordered.
type Batched[Q, A any] interface {
	// Do is Caller.Do for a request that may join a batch. If the batch gives no final result, Do calls alone for
	// the same request in its unbatched form. That Request has no Out, and keeps the request ID, if there is one.
	Do(ctx context.Context, request Q, alone func() Request) (A, error)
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

func (b *batched[Q, A]) Do(ctx context.Context, req Q, alone func() Request) (A, error) {
	begun, leader := time.Now(), b.caller.known.lastLeader()
	response, first := b.Ask(ctx, itemOf(ctx, req))
	if settled(first) {
		return response, first
	}
	request, out := alone(), new(A)
	request.Out = out
	t, err := b.caller.newTask(ctx, b.kind.Alone, request)
	if err != nil {
		return response, err
	}
	t.begun = begun // the batch was the first try
	err = b.retry(ctx, t, leader, first)
	return *out, err
}

// settled tells whether the result of an item is final, because the state machine has accepted or refused it.
func settled(result error) bool {
	switch dfs.CodeOf(result) {
	case "", dfs.NotFound, dfs.Exists, dfs.IsDirectory, dfs.NotDirectory, dfs.NotEmpty, dfs.IsSymlink, dfs.Forbidden, dfs.Conflict,
		dfs.ACLsDisabled, dfs.CrossDevice, dfs.Retained, dfs.NoSuchBucket, dfs.NoSuchKey, dfs.NoSuchVersion:
		return true
	}
	return false
}

// retry continues with plain requests after the first try, in a batch to leader, has failed.
func (b *batched[Q, A]) retry(ctx context.Context, t *task, leader string, first error) error {
	var lost *lostBatch
	switch code := dfs.CodeOf(first); {
	case errors.Is(first, frame.ErrAlone): // the item was not processed, so there is no failure to record
	case errors.As(first, &lost): // the whole batch has failed
		t.failed(lost.baseURL, lost.verdict)
	case errors.Is(first, ctx.Err()): // the caller's time is over, and the batch may still take effect
		t.failed(leader, verdict{err: dfs.Errorf(dfs.Timeout, "no response yet"), maybe: true})
	default: // the NameNode has rejected this item
		t.failed(leader, verdict{err: first, spoken: true, maybe: code == dfs.UnknownOutcome || code == dfs.Timeout})
	}
	return b.caller.do(ctx, t)
}

// lostBatch is the result of all items of a batch that got no response.
type lostBatch struct{ failure }

func (l *lostBatch) Error() string { return l.reason() }

// sendAll splits the items by user, and sends one batch for each user concurrently, because a NameNode authorizes a
// whole batch as the request of one user.
func (b *batched[Q, A]) sendAll(ctx context.Context, items []item[Q]) []frame.Result[A] {
	of := func(behalf string) []Q {
		requests := make([]Q, 0, len(items))
		for i := range items {
			if items[i].behalf == behalf {
				requests = append(requests, items[i].request)
			}
		}
		return requests
	}
	if requests := of(items[0].behalf); len(requests) == len(items) {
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
			some := b.send(ctx, behalf, of(behalf))
			for i := first; i < len(items) && len(some) > 0; i++ {
				if items[i].behalf == behalf {
					results[i], some = some[0], some[1:]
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
	t := &task{route: route, body: b.kind.Encode(requests), timeout: c.timeoutOf(route), setting: c.setting, behalf: behalf, relayed: c.relayed, failsOver: true, batch: true}
	responded := false
	t.read = func(body io.Reader, length int64) (err error) {
		responded = true
		results, err = b.kind.ReadResults(body, length, len(requests))
		return err
	}
	// See verdict in try.go: spoken is a NameNode's own rejection, and maybe means that the batch may have taken
	// effect.
	v := c.try(ctx, t, leader)
	v.maybe = v.maybe || responded || dfs.CodeOf(v.err) == dfs.Internal
	switch {
	case v.err == nil:
		c.leads(ctx, leader)
		return results
	case dfs.CodeOf(v.err) == dfs.OverLimit: // overload is no reason to pause batching: only these items fail, below
	case v.spoken && !v.maybe && behalf != "": // nor is one user's rejection
		return frame.Failed[A](len(requests), frame.ErrAlone)
	case (v.spoken || v.stranger) && !v.maybe: // refused as a whole
		return nil
	}
	return frame.Failed[A](len(requests), &lostBatch{failure{leader, v}})
}
