package transfer

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// limiter bounds the average bandwidth of all files of a transfer. A nil limiter means no limit.
type limiter struct {
	bytesPerSecond float64

	mu        sync.Mutex
	busyUntil time.Time // when the bytes reserved so far will have been sent, at the allowed rate
}

func newLimiter(bytesPerSecond int64) *limiter {
	if bytesPerSecond <= 0 {
		return nil
	}
	return &limiter{bytesPerSecond: float64(bytesPerSecond)}
}

// catchUp is how much unused time is made up for. Without it, the time that a request itself
// takes would be added to each wait.
const catchUp = 250 * time.Millisecond

// reserve books the time that a number of bytes takes, and returns how long to wait until that time is over.
func (l *limiter) reserve(now time.Time, bytes int64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.busyUntil.IsZero() {
		l.busyUntil = now
	} else if now.Sub(l.busyUntil) > catchUp {
		l.busyUntil = now.Add(-catchUp)
	}
	l.busyUntil = l.busyUntil.Add(time.Duration(float64(bytes) / l.bytesPerSecond * float64(time.Second)))
	return max(0, l.busyUntil.Sub(now))
}

// wait sleeps until a number of bytes is within the limit. It fails only when ctx ends.
func (l *limiter) wait(ctx context.Context, bytes int64) error {
	if l == nil {
		return nil
	}
	return dfs.Sleep(ctx, l.reserve(time.Now(), bytes))
}

// pause is wait for a download, which notices the end of ctx by itself.
func (l *limiter) pause(ctx context.Context, bytes int64) { _ = l.wait(ctx, bytes) }
