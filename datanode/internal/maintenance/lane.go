package maintenance

import (
	"context"
	"errors"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// lane is a bounded queue of work items of type W, with workers that handle a few items at a time. Work that must
// not wait behind work of another kind has a lane of its own. The key K identifies an item, so that the same work
// is not queued twice.
type lane[K comparable, W any] struct {
	limit func() int // how many batches may run at a time; it may change
	queue chan K

	mu   sync.Mutex
	open map[K]W // the items that are queued or running; guarded by mu
}

// newLane makes a lane in which capacity items may wait, and limit batches may run at a time.
func newLane[K comparable, W any](capacity, limit int) *lane[K, W] {
	return newGrowingLane[K, W](capacity, func() int { return limit })
}

// newGrowingLane is newLane with a limit that is asked for before each batch.
func newGrowingLane[K comparable, W any](capacity int, limit func() int) *lane[K, W] {
	return &lane[K, W]{limit: limit, queue: make(chan K, capacity), open: make(map[K]W)}
}

var (
	errLaneFull  = errors.New("too many commands are waiting")
	errDuplicate = errors.New("the same command is under way")
)

// enter queues an item without waiting. It fails with errLaneFull, or with errDuplicate if an item with the same key
// is queued or running.
func (l *lane[K, W]) enter(key K, work W) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.open[key]; known {
		return errDuplicate
	}
	select {
	case l.queue <- key:
		l.open[key] = work
		return nil
	default:
		return errLaneFull
	}
}

func (l *lane[K, W]) leave(key K) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.open, key)
}

func (l *lane[K, W]) work(key K) W {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.open[key]
}

// run calls do with each item until ctx ends, and then waits for the calls that are running.
func (l *lane[K, W]) run(ctx context.Context, do func(context.Context, W)) {
	fillsBatch := func(W) int { return dfs.BatchCost } // so each batch has one item
	l.runBatches(ctx, fillsBatch, func(batch []W) { do(ctx, batch[0]) })
}

// runBatches is run for batches. When a worker is free, it takes the waiting items until their costs add up to
// dfs.BatchCost or the queue is empty.
func (l *lane[K, W]) runBatches(ctx context.Context, cost func(W) int, do func([]W)) {
	ended := make(chan struct{})
	running := 0
	for ctx.Err() == nil {
		if running >= l.limit() {
			<-ended
			running--
			continue
		}
		// Only this goroutine forms batches, so that neighbors in the queue, which are neighbors on the disk, go to
		// the same worker.
		keys, batch := l.take(ctx, cost)
		if len(batch) == 0 {
			break
		}
		running++
		go func() {
			do(batch)
			for _, key := range keys {
				l.leave(key)
			}
			ended <- struct{}{}
		}()
	}
	for range running {
		<-ended
	}
}

// take returns the next batch. It waits for the first item, and then adds only items that are queued already. The
// batch is empty if ctx ends before the first item.
func (l *lane[K, W]) take(ctx context.Context, cost func(W) int) (keys []K, batch []W) {
	total := 0
	for ctx.Err() == nil && total < dfs.BatchCost {
		if len(batch) > 0 && len(l.queue) == 0 {
			break
		}
		select {
		case <-ctx.Done():
		case key := <-l.queue:
			work := l.work(key)
			keys = append(keys, key)
			batch = append(batch, work)
			total += cost(work)
		}
	}
	return keys, batch
}
