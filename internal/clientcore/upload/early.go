package upload

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

const (
	// earlyPause is how long no commit is sent early after the leader has rejected an early one. Each rejection may
	// have cost a wait of protocol.MaxAwait, and a log entry.
	earlyPause = time.Minute
)

// earlyCommits decides whether the commit of a small chunk leaves together with the chunk. That
// saves a program that waits for each write one round trip.
type earlyCommits struct {
	puts    atomic.Int32              // calls of storeAndCommit that are under way
	refused atomic.Pointer[time.Time] // when an early commit was last rejected; nil for never
}

// The values of the parameter early of commitSmall and sendWrite.
const (
	afterChunk = false // the commit is sent once all bytes are stored
	withChunk  = true  // the commit is sent while its chunk is on its way
)

// mayCommitEarly tells whether the commit may be sent together with the chunk. It is false while other small puts
// are under way, because concurrent puts gain more from batches.
func (u *Upload) mayCommitEarly(chunk allocated, size int) bool {
	up := u.uploader
	otherPuts := up.early.puts.Load() > 1 // the caller counts as one
	if !up.Warm || size > up.FanOut || otherPuts {
		return false
	}
	if at := up.early.refused.Load(); at != nil && time.Since(*at) < earlyPause {
		return false
	}
	return len(chunk.Targets) >= u.minReplicas && len(up.Data.Slow.Among(chunk.Targets)) == 0
}

// storeAndCommit stores the chunk of a small file or write, and commits it.
func (u *Upload) storeAndCommit(ctx context.Context, request protocol.PutRequest, data []byte, form protocol.Form) smallCommit {
	u.uploader.early.puts.Add(1)
	defer u.uploader.early.puts.Add(-1)
	chunk := allocated{AllocatedChunk: u.allocator.queue[0]}
	var early chan smallCommit
	if u.mayCommitEarly(chunk, len(data)) {
		expected := protocol.CommittedChunk{ID: chunk.ID, Size: int64(len(data)), CRC32C: dfs.ChecksumOf(data), Form: form}
		for _, target := range chunk.Targets {
			expected.Nodes = append(expected.Nodes, target.ID)
		}
		early = make(chan smallCommit, 1)
		go func() { early <- u.commitSmall(ctx, request, &expected, withChunk) }()
	}
	stored, failures := u.storeOnce(ctx, chunk, data)
	stored.Form = form
	if early != nil {
		// Unless all targets hold the chunk, the leader rejects the early commit with dfs.Invalid. The state
		// machine remembers that rejection, so no retry of the early commit can succeed later, and a second commit
		// is safe.
		commit := <-early
		if dfs.CodeOf(commit.err) != dfs.Invalid {
			return commit
		}
		u.uploader.early.refused.Store(new(time.Now()))
		u.uploader.Log.Debug("an early commit was refused", "chunk", chunk.ID, "error", commit.err)
	}
	if len(stored.Nodes) < u.minReplicas {
		return smallCommit{notSent: u.tooFewNodes(stored.Nodes, failures), startOver: ctx.Err() == nil}
	}
	return u.commitSmall(ctx, request, &stored, afterChunk)
}
