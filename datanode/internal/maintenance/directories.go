package maintenance

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/datanode/chunkstore"
	"github.com/dfs-go/dfs-go/internal/diag/watchdog"
)

// keepInterval is how often the data directories are looked after.
const keepInterval = 5 * time.Second

// roundsPerWrite says how seldom a probe writes to a disk that seems well: once a minute.
const roundsPerWrite = 12

// keepStore looks after the data directories until ctx ends: it notices disks
// that fail while nobody writes, and empties the trash.
func keepStore(ctx context.Context, store *chunkstore.Store, steps *watchdog.Steps) {
	round := 0
	eachTime(ctx, func() {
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
	eachTime(ctx, func() { store.Compact(ctx) })
}

// eachTime calls look every keepInterval, until ctx ends.
func eachTime(ctx context.Context, look func()) {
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
