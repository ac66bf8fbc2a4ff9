package datanode

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

func TestWaitsForChunksAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var a arrivals
		var ended atomic.Int64
		expect := func(what string, want int64) {
			t.Helper()
			synctest.Wait()
			if got := ended.Load(); got != want {
				t.Fatalf("%s: %d waits have ended, want %d", what, got, want)
			}
		}
		wait := func(id dfs.ChunkID, held bool) {
			a.await(t.Context(), id, func() bool { return held })
			ended.Add(1)
		}
		go wait(1, true)
		expect("a chunk is there already", 1)
		for id := range dfs.ChunkID(maxAwaited) {
			go wait(id, false)
		}
		expect("none has arrived", 1)
		go wait(1000, false)
		expect("too many wait", 2)
		a.stored(7)
		expect("one has arrived", 3)
		time.Sleep(protocol.MaxAwait)
		expect("the time is over", maxAwaited+2)
		if len(a.waiting) > 0 {
			t.Errorf("%d are left", len(a.waiting))
		}
	})
}
