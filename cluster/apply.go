package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/cluster/wire"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// enqueueTimeout bounds the wait for a place in the queue of a leader that is
// overloaded.
const enqueueTimeout = 5 * time.Second

// Apply puts entry into the replicated log, waits until the state machine of
// this node has applied it and returns its response; a response that is an error
// comes back as err. Other errors:
//
//   - dfs.NotLeader, dfs.Unavailable, dfs.Timeout, dfs.TooLarge, dfs.NoSpace: the entry
//     never entered the log and will not take effect;
//   - dfs.UnknownOutcome: it may or may not take effect, now or later.
//
// Concurrent callers share disk writes and messages.
func (g *Group) Apply(ctx context.Context, entry []byte) (response any, err error) {
	if len(entry) > wire.MaxEntrySize {
		return nil, dfs.Errorf(dfs.TooLarge, "a log entry of %d bytes is too long: at most %d are possible", len(entry), wire.MaxEntrySize)
	}
	if ctx.Err() != nil {
		return nil, dfs.Errorf(dfs.Timeout, "the request timed out before it started: %w", ctx.Err())
	}
	// Only a leader reports a full disk. On a follower, raft answers NotLeader below, which helps the caller more.
	if err := g.dir.AdmitCommands(); err != nil && g.leads() {
		return nil, err
	}
	var future raft.ApplyFuture
	err = g.appendToLog(ctx, func() raft.Future {
		future = g.raft.Apply(entry, enqueueWait(ctx))
		return future
	})
	if err != nil {
		return nil, applyError(err)
	}
	response = future.Response()
	if rejection, ok := response.(error); ok {
		return nil, rejection
	}
	return response, nil
}

// Barrier returns after everything that was in the log when it was called has
// been applied on this node. Errors are as for Apply, with dfs.Timeout when ctx
// ends.
func (g *Group) Barrier(ctx context.Context) error {
	err := g.appendToLog(ctx, func() raft.Future { return g.raft.Barrier(enqueueWait(ctx)) })
	return leaderError(err)
}

// enqueueWait returns how long raft may wait for a place in its queue: enqueueTimeout, or less if ctx ends sooner.
func enqueueWait(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return enqueueTimeout
	}
	// At least a millisecond, because raft takes zero to mean no timeout.
	return max(time.Millisecond, min(enqueueTimeout, time.Until(deadline)))
}

// applyError says what an error of raft means for an entry.
func applyError(err error) error {
	var known *dfs.Error
	switch {
	case errors.As(err, &known):
		return err
	case errors.Is(err, raft.ErrNotLeader):
		return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader: %w", err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return dfs.Errorf(dfs.Unavailable, "the leader is overloaded; try again later: %w", err)
	}
	// Leadership lost, shut down, out of time, a disk that failed: the entry
	// may lie in the log of somebody who becomes leader.
	return dfs.Errorf(dfs.UnknownOutcome, "it is not known whether the change was made (%w); retry with the same request ID", err)
}

// leaderError says what an error of raft means for a request that only the leader can serve and that changes
// nothing.
func leaderError(err error) error {
	var known *dfs.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &known):
		return err
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return dfs.Errorf(dfs.Timeout, "the request ran out of time: %w", err)
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return dfs.Errorf(dfs.Unavailable, "the leader is overloaded; try again later: %w", err)
	}
	return dfs.Errorf(dfs.NotLeader, "this NameNode is not the leader: %w", err)
}
