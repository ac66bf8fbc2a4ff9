package upload

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	firstBatch = 4  // chunks asked for at once while nothing is known of the size
	maxBatch   = 64 // chunks asked for at once
)

// allocated is a chunk that the leader has issued, and that is still to be written.
type allocated struct {
	protocol.AllocatedChunk
	trial       []dfs.NodeID      // DataNodes that have failed before, and get another chance with this chunk
	replacement bool              // it replaces a chunk that too few DataNodes took
	stream      *datanodes.Stream // has sent the chunk while it was read; may be nil
}

// allocator hands out allocated chunks, and asks the leader for more in batches. Upload.admitting guards it.
type allocator struct {
	u          *Upload
	queue      []protocol.AllocatedChunk
	remaining  int64     // chunks still to be asked for, as far as the size is known
	batch      int64     // chunks to ask for next if the size is unknown; doubles each time
	failures   int       // the failure count of u.nodes when the queue was filled
	recoveries int       // the recovery count, likewise
	filled     time.Time // when the queue was filled
	slow       bool      // access tokens have grown old in the queue, so it gets one chunk at a time
}

// next returns a chunk to write. It drops the queued chunks and asks for new ones if their access tokens are old or
// have expired, or if their placement is outdated.
func (a *allocator) next(ctx context.Context) (allocated, error) {
	if trial := a.u.nodes.TakeTrial(time.Now()); len(trial) > 0 {
		if chunk, ok := a.onTrial(ctx, trial); ok {
			return chunk, nil
		}
	}
	aged := a.tokensAged()
	if aged {
		a.slow = true
	}
	expired := a.u.accessTokensExpired.Swap(false)
	if expired || aged || a.outdated() {
		a.remaining += int64(len(a.queue))
		a.queue = nil
	}
	if len(a.queue) == 0 {
		if err := a.fill(ctx); err != nil {
			return allocated{}, err
		}
	}
	chunk := a.queue[0]
	a.queue = a.queue[1:]
	return allocated{AllocatedChunk: chunk}, nil
}

// accessTokenAge is the age beyond which an access token is no longer used: half of its shortest lifetime.
const accessTokenAge = 5 * time.Minute

// tokensAged tells whether the queued chunks have access tokens that are older than accessTokenAge.
func (a *allocator) tokensAged() bool {
	return len(a.queue) > 0 && datanodes.HasAccessTokens(a.queue[0].Targets) && time.Since(a.filled) > accessTokenAge
}

// outdated tells whether, since the queue was filled, a target of its first chunk has failed, or any DataNode has
// recovered. The queued chunks may have been placed without the recovered DataNode.
func (a *allocator) outdated() bool {
	if len(a.queue) == 0 {
		return false
	}
	failures, recoveries := a.u.nodes.Counts()
	if recoveries != a.recoveries {
		return true
	}
	return failures != a.failures && a.u.nodes.AnyFailed(a.queue[0].Targets)
}

// onTrial asks for a single chunk that may be placed on the failed DataNodes in trial. If those still fail, only
// this chunk is delayed.
func (a *allocator) onTrial(ctx context.Context, trial []dfs.NodeID) (allocated, bool) {
	exclude := slices.DeleteFunc(a.u.nodes.Failed(), func(id dfs.NodeID) bool { return slices.Contains(trial, id) })
	chunks, err := a.u.addChunks(ctx, 1, exclude...)
	if err != nil || len(chunks) == 0 {
		a.u.uploader.Log.Debug("no chunk for a DataNode that failed before", "nodes", trial, "error", err)
		return allocated{}, false
	}
	a.remaining = max(0, a.remaining-1)
	return allocated{AllocatedChunk: chunks[0], trial: trial}, true
}

// fill asks the leader for the next batch of chunks, and makes that the queue.
func (a *allocator) fill(ctx context.Context) error {
	count := min(a.remaining, maxBatch)
	if count <= 0 { // of unknown length, or longer than announced
		count = a.batch
		a.batch = min(2*a.batch, maxBatch)
	}
	if a.slow {
		count = 1
	}
	a.filled = time.Now()
	a.failures, a.recoveries = a.u.nodes.Counts()
	chunks, err := a.u.allocate(ctx, count)
	if count > 1 && dfs.CodeOf(err) == dfs.NoSpace { // the upload may need much less than a batch of full chunks
		chunks, err = a.u.allocate(ctx, 1)
	}
	if err != nil {
		return err
	}
	a.queue = chunks
	a.remaining = max(0, a.remaining-int64(len(chunks)))
	return nil
}

// allocate asks for chunks on DataNodes that have not failed this upload. When
// there are too few of those, any will do: what failed may have come back.
func (u *Upload) allocate(ctx context.Context, count int64) ([]protocol.AllocatedChunk, error) {
	exclude := u.nodes.Failed()
	chunks, err := u.addChunks(ctx, count, exclude...)
	code := dfs.CodeOf(err)
	tooFewNodes := code == dfs.Unavailable || code == dfs.NoSpace
	if tooFewNodes && len(exclude) > 0 && ctx.Err() == nil {
		chunks, err = u.addChunks(ctx, count)
	}
	if err == nil && len(chunks) == 0 {
		err = dfs.Errorf(dfs.Internal, "the NameNode allocated nothing when asked for %d chunks", count)
	}
	return chunks, err
}
