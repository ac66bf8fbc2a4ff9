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

// arrivals lets a StatChunks request with Await wait until its chunk is durable. That serves an early commit,
// which may ask for a chunk that is still being uploaded. It only delays the request: the response comes from
// the store. The zero value is ready.
type arrivals struct {
	mu      sync.Mutex
	waiting []*awaited // guarded by mu
}

type awaited struct {
	id     dfs.ChunkID
	stored context.CancelFunc
}

// await returns when a chunk is held, when ctx ends, or after protocol.MaxAwait.
func (a *arrivals) await(ctx context.Context, id dfs.ChunkID, held func() bool) {
	ctx, cancel := context.WithTimeout(ctx, protocol.MaxAwait)
	defer cancel()
	mine := &awaited{id, cancel}
	if !a.enter(mine) {
		return
	}
	defer a.leave(mine)
	if !held() { // after enter, or it could arrive in between
		<-ctx.Done()
	}
}

func (a *arrivals) enter(w *awaited) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.waiting) >= maxAwaited {
		return false
	}
	a.waiting = append(a.waiting, w)
	return true
}

func (a *arrivals) leave(w *awaited) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = slices.DeleteFunc(a.waiting, func(other *awaited) bool { return other == w })
}

// stored says that the store holds a small chunk now.
func (a *arrivals) stored(id dfs.ChunkID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.waiting {
		if w.id == id {
			w.stored()
		}
	}
}
