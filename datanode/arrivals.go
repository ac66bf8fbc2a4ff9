package datanode

import (
	"context"
	"slices"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// maxAwaited is how many requests may wait for a chunk at once. Further requests do not wait.
const maxAwaited = 64

// arrivals lets a StatChunks request with Await wait until its chunk is durable. A client may commit a file while a
// small chunk is still being uploaded, and the NameNode then asks for that chunk too early. Waiting only delays the
// request: the response always comes from the store. The zero value is ready.
type arrivals struct {
	mu      sync.Mutex
	waiting []*waiter // guarded by mu
}

// waiter is a request that waits for a chunk.
type waiter struct {
	id   dfs.ChunkID
	wake context.CancelFunc
}

// await returns when the chunk is held, when ctx ends, or after protocol.MaxAwait. It returns at once if too many
// requests wait already. The function held looks the chunk up in the store.
func (a *arrivals) await(ctx context.Context, id dfs.ChunkID, held func() bool) {
	ctx, cancel := context.WithTimeout(ctx, protocol.MaxAwait)
	defer cancel()
	mine := &waiter{id: id, wake: cancel}
	if !a.enter(mine) {
		return
	}
	defer a.leave(mine)
	if !held() { // checked only after enter, so that a chunk that arrives in between is not missed
		<-ctx.Done()
	}
}

func (a *arrivals) enter(w *waiter) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.waiting) >= maxAwaited {
		return false
	}
	a.waiting = append(a.waiting, w)
	return true
}

func (a *arrivals) leave(w *waiter) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = slices.DeleteFunc(a.waiting, func(other *waiter) bool { return other == w })
}

// stored wakes the requests that wait for a chunk. It is called when a small chunk has become durable.
func (a *arrivals) stored(id dfs.ChunkID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.waiting {
		if w.id == id {
			w.wake()
		}
	}
}
