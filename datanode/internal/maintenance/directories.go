package maintenance

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
)

// keepInterval is how often the data directories are looked after.
const keepInterval = 5 * time.Second

// roundsPerWrite is after how many rounds a probe writes to a disk that seems healthy: once a minute.
const roundsPerWrite = 12

// keepStore looks after the data directories until ctx ends: it notices disks
// that fail while nobody writes, and empties the trash.
func keepStore(ctx context.Context, store *chunkstore.Store, steps *watchdog.Steps) {
	round := 0
	periodically(ctx, func() {
		steps.Begin()
		defer steps.End()
		if round%roundsPerWrite == 0 {
			store.Probe()
		} else {
			store.ProbeLightly()
		}
		round++
		steps.Moved()
		store.EmptyTrash(time.Now())
	})
}

// compactStore gives back the space of removed small chunks until ctx ends. It
// takes its time, and nobody waits for it.
func compactStore(ctx context.Context, store *chunkstore.Store) {
	periodically(ctx, func() { store.Compact(ctx) })
}

// periodically calls look every keepInterval, until ctx ends.
func periodically(ctx context.Context, look func()) {
	ticker := time.NewTicker(keepInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			look()
		}
	}
}
