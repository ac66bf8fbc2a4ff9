package upload

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/datanodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	maxReplacements       = 5 // how often a chunk is sent again under a new ID because too few DataNodes took it
	firstReplacementPause = 200 * time.Millisecond
)

// admit waits until so many bytes may be sent, and returns a chunk for them.
func (u *Upload) admit(ctx context.Context, bytes int) (allocated, error) {
	u.admitting.Lock()
	defer u.admitting.Unlock()
	if err := u.throttle.wait(ctx, bytes); err != nil {
		return allocated{}, err
	}
	var chunk allocated
	err := u.retry(ctx, func() (err error) {
		chunk, err = u.allocator.next(ctx)
		return err
	})
	return chunk, err
}

// prepare is admit, except under deduplication. There it returns the zero value, because the bytes may not have to
// be sent at all; storeNew calls admit if they do.
func (u *Upload) prepare(ctx context.Context, bytes int) (allocated, error) {
	if u.reduction.Dedup {
		return allocated{}, nil
	}
	return u.admit(ctx, bytes)
}

// send stores data in the chunk that prepare has returned, or deduplicates it, and reports the progress.
func (u *Upload) send(ctx context.Context, chunk allocated, data []byte) (protocol.CommittedChunk, error) {
	var stored protocol.CommittedChunk
	var err error
	if u.reduction.Dedup {
		stored, err = u.deduplicate(ctx, data)
	} else {
		stored, _, err = u.storeContent(ctx, chunk, data)
	}
	if err == nil && u.progress != nil {
		u.progress(int64(len(data)))
	}
	return stored, err
}

// store makes data durable on as many targets of the chunk as possible. If fewer than minReplicas take it, store
// sends it again under a new ID, to other DataNodes.
func (u *Upload) store(ctx context.Context, chunk allocated, data []byte) (protocol.CommittedChunk, error) {
	pause := firstReplacementPause
	for replaced := 0; ; replaced++ {
		stored, failures := u.storeOnce(ctx, chunk, data)
		if len(stored.Nodes) >= u.minReplicas {
			return stored, nil
		}
		if ctx.Err() != nil {
			return protocol.CommittedChunk{}, ctx.Err()
		}
		if replaced == maxReplacements {
			return protocol.CommittedChunk{}, u.tooFewNodes(stored.Nodes, failures)
		}
		if err := dfs.Sleep(ctx, pause/2+rand.N(pause)); err != nil {
			return protocol.CommittedChunk{}, err
		}
		pause *= 2
		replacement, err := u.allocate(ctx, 1)
		if err != nil {
			return protocol.CommittedChunk{}, dfs.Errorf(dfs.CodeOf(err), "%w (after these failures: %s)", err, failures)
		}
		chunk = allocated{AllocatedChunk: replacement[0], replacement: true}
	}
}

// storeOnce makes data durable on the targets of the chunk, as far as that goes.
// It is for the caller to see whether those are enough.
func (u *Upload) storeOnce(ctx context.Context, chunk allocated, data []byte) (protocol.CommittedChunk, datanodes.Failures) {
	sum := dfs.ChecksumOf(data)
	nodes, failures := u.place(ctx, chunk, data, sum)
	u.sent.Add(int64(len(data)))
	if len(nodes) < u.minReplicas && ctx.Err() == nil {
		u.uploader.Log.Warn("a chunk found too few DataNodes", "chunk", chunk.ID, "nodes", nodes, "failures", failures)
	}
	return protocol.CommittedChunk{ID: chunk.ID, Size: int64(len(data)), CRC32C: sum, Nodes: nodes}, failures
}

func (u *Upload) tooFewNodes(nodes []dfs.NodeID, failures datanodes.Failures) error {
	return dfs.Errorf(dfs.Unavailable, "a chunk of %s could be stored on %d DataNodes, but %d are needed; see `dfs nodes` (%s)",
		u.path, len(nodes), u.minReplicas, failures)
}

func without(targets []protocol.Target, ids ...dfs.NodeID) []protocol.Target {
	return slices.DeleteFunc(slices.Clone(targets), func(t protocol.Target) bool { return slices.Contains(ids, t.ID) })
}
