package leader

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// Batched makes calls of one kind whose first try goes to the last leader in a batch. All
// further tries are those of Caller.Do, so there is one way to follow a leader and to fail.
// It is an interface so that its users' importers do not compile it again; see fsm/ordered.
type Batched[Q, A any] interface {
	// Do is Caller.Do for a question. Alone returns the same as a plain call, without Out, and
	// with the request ID of the question if that has one.
	Do(ctx context.Context, question Q, alone func() Call) (A, error)
	// Carry is that of batch.Lane.
	Carry(ctx context.Context, questions []Q) []frame.Outcome[A]
}

type batched[Q, A any] struct {
	*batch.Lane[Q, A]
	caller *Caller
	kind   *frame.Kind[Q, A]
}

// NewBatched returns the Batched for a kind of batch to NameNodes.
func NewBatched[Q, A any](c *Caller, crew *batch.Crew, kind *frame.Kind[Q, A]) Batched[Q, A] {
	return newBatched(c, crew, kind)
}

func newBatched[Q, A any](c *Caller, crew *batch.Crew, kind *frame.Kind[Q, A]) *batched[Q, A] {
	b := &batched[Q, A]{caller: c, kind: kind}
	b.Lane = batch.NewLane(crew, b.send)
	return b
}

func (b *batched[Q, A]) Do(ctx context.Context, question Q, alone func() Call) (A, error) {
	begun, leader := time.Now(), b.caller.known.lastLeader()
	answer, first := b.Ask(ctx, question)
	if settled(first) {
		return answer, first
	}
	call, out := alone(), new(A)
	call.Out = out
	t, err := b.caller.newTask(ctx, b.kind.Alone, call)
	if err != nil {
		return answer, err
	}
	t.begun = begun
	err = b.retry(ctx, t, leader, first)
	return *out, err
}

// settled tells whether the outcome of an item is final: the state has accepted or refused it.
func settled(outcome error) bool {
	switch dfs.CodeOf(outcome) {
	case "", dfs.NotFound, dfs.Exists, dfs.IsDirectory, dfs.NotDirectory, dfs.NotEmpty, dfs.IsSymlink, dfs.Forbidden, dfs.Conflict,
		dfs.CrossDevice, dfs.Retained, dfs.NoSuchBucket, dfs.NoSuchKey, dfs.NoSuchVersion:
		return true
	}
	return false
}

// retry continues with plain requests after the first try, in a batch to leader, has failed.
func (b *batched[Q, A]) retry(ctx context.Context, t *task, leader string, first error) error {
	var lost *lostBatch
	switch code := dfs.CodeOf(first); {
	case errors.Is(first, frame.ErrAlone):
	case errors.As(first, &lost):
		t.failed(lost.baseURL, lost.verdict)
	case errors.Is(first, ctx.Err()):
		t.failed(leader, verdict{err: dfs.Errorf(dfs.Timeout, "no response yet"), maybe: true})
	default:
		t.failed(leader, verdict{err: first, spoken: true, maybe: code == dfs.UnknownOutcome || code == dfs.Timeout})
	}
	return b.caller.do(ctx, t)
}

// lostBatch is the outcome of all items of a batch that got no answer.
type lostBatch struct{ failure }

func (l *lostBatch) Error() string { return l.reason() }

func (b *batched[Q, A]) send(ctx context.Context, questions []Q) (outcomes []frame.Outcome[A]) {
	c, route := b.caller, b.kind.Route
	leader := c.known.lastLeader()
	if leader == "" {
		return frame.Failed[A](len(questions), frame.ErrAlone)
	}
	t := &task{route: route, body: b.kind.Encode(questions), timeout: c.timeoutOf(route), setting: c.setting}
	answered := false
	t.read = func(body io.Reader, length int64) (err error) {
		answered = true
		outcomes, err = b.kind.ReadOutcomes(body, length, len(questions))
		return err
	}
	v := c.try(ctx, t, leader)
	v.maybe = v.maybe || answered || dfs.CodeOf(v.err) == dfs.Internal
	switch {
	case v.err == nil:
		c.leads(ctx, leader)
		return outcomes
	case dfs.CodeOf(v.err) == dfs.OverLimit: // no reason to give up batches
	case (v.spoken || v.stranger) && !v.maybe:
		return nil
	}
	return frame.Failed[A](len(questions), &lostBatch{failure{leader, v}})
}
