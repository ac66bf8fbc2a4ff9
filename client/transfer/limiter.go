package transfer

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// limiter bounds the average bandwidth of all files of a transfer. The nil limiter does not.
type limiter struct {
	bytesPerSecond float64

	mu   sync.Mutex
	paid time.Time // when the bytes reserved so far will have been sent, at the allowed rate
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

// reserve returns how long to wait for so many bytes.
func (l *limiter) reserve(now time.Time, bytes int64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paid.IsZero() {
		l.paid = now
	} else if now.Sub(l.paid) > catchUp {
		l.paid = now.Add(-catchUp)
	}
	l.paid = l.paid.Add(time.Duration(float64(bytes) / l.bytesPerSecond * float64(time.Second)))
	return max(0, l.paid.Sub(now))
}

// wait fails only when ctx ends.
func (l *limiter) wait(ctx context.Context, bytes int64) error {
	if l == nil {
		return nil
	}
	return dfs.Sleep(ctx, l.reserve(time.Now(), bytes))
}

// pause is wait for a download, which notices the end of ctx by itself.
func (l *limiter) pause(ctx context.Context, bytes int64) { _ = l.wait(ctx, bytes) }
