package maintenance

import (
	"context"
	"errors"
	"sync"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// lane is a queue: work that waits for its turn, and those who see to it, a few pieces
// at a time. Work that must not wait for work of another kind has a lane of its
// own. The key says which pieces of work are the same.
type lane[K comparable, W any] struct {
	limit func() int // at a time; it may change
	queue chan K

	mu   sync.Mutex
	open map[K]W // waiting or being seen to; guarded by mu
}

// newLane makes a lane with room for as many pieces as may wait.
func newLane[K comparable, W any](room, limit int) *lane[K, W] {
	return newGrowingLane[K, W](room, func() int { return limit })
}

// newGrowingLane is newLane with a limit that is asked for before each batch.
func newGrowingLane[K comparable, W any](room int, limit func() int) *lane[K, W] {
	return &lane[K, W]{limit: limit, queue: make(chan K, room), open: make(map[K]W)}
}

var (
	errLaneFull = errors.New("too many commands are waiting")
	errLaneHas  = errors.New("the same command is under way")
)

// enter does not wait. It fails with errLaneFull, or with errLaneHas for work that is open already.
func (l *lane[K, W]) enter(key K, work W) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, known := l.open[key]; known {
		return errLaneHas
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

// run lets do see to the work until ctx ends, and waits for what is under way.
func (l *lane[K, W]) run(ctx context.Context, do func(context.Context, W)) {
	l.runBatches(ctx, func(W) int { return dfs.BatchCost }, func(batch []W) { do(ctx, batch[0]) })
}

// runBatches is run for batches. A batch is what is waiting when a worker is free, up to the
// piece with which it costs dfs.BatchCost.
func (l *lane[K, W]) runBatches(ctx context.Context, cost func(W) int, do func([]W)) {
	ended := make(chan struct{})
	running := 0
	for ctx.Err() == nil {
		if running >= l.limit() {
			<-ended
			running--
			continue
		}
		keys, batch := l.take(ctx, cost) // neighbors in the queue are neighbors on the disk: they go to one worker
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

// take waits for a batch. It returns none when ctx has ended.
func (l *lane[K, W]) take(ctx context.Context, cost func(W) int) (keys []K, batch []W) {
	for total := 0; ctx.Err() == nil && total < dfs.BatchCost && (len(batch) == 0 || len(l.queue) > 0); {
		select {
		case <-ctx.Done():
		case key := <-l.queue:
			work := l.work(key)
			keys, batch, total = append(keys, key), append(batch, work), total+cost(work)
		}
	}
	return keys, batch
}
