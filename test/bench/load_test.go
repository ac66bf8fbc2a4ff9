//go:build linux

package bench

import (
	"bytes"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/client"
)

const (
	fileSize    = 64 // bytes
	filesPerDir = 1000
	writers     = 512 // keep several batches full
)

// load stores new files as fast as the cluster takes them.
type load struct {
	client        *client.Client
	named, stored atomic.Int64

	mu      sync.Mutex
	longest time.Duration // of one upload, in the latest run
	failure error         // the first of the latest run
}

// start stores files until there are limit, an upload fails, or stop is called. Stop waits for the
// uploads under way, and returns the longest time that one took.
func (l *load) start(ctx context.Context, limit int64) (ended <-chan struct{}, stop func() (time.Duration, error)) {
	l.longest, l.failure = 0, nil
	var stopped atomic.Bool
	var all sync.WaitGroup
	content := bytes.Repeat([]byte{'x'}, fileSize)
	for range writers {
		all.Go(func() {
			for !stopped.Load() && l.named.Load() < limit {
				n, began := l.named.Add(1), time.Now()
				path := fmt.Sprintf("/scale/%05d/file-%08d", n/filesPerDir, n)
				_, err := l.client.Upload(ctx, path, bytes.NewReader(content), client.UploadOptions{Size: fileSize})
				l.mu.Lock()
				l.longest = max(l.longest, time.Since(began))
				if err == nil {
					l.stored.Add(1)
				} else if l.failure == nil {
					stopped.Store(true)
					l.failure = fmt.Errorf("upload %s: %w", path, err)
				}
				l.mu.Unlock()
			}
		})
	}
	done := make(chan struct{})
	go func() { all.Wait(); close(done) }()
	return done, func() (time.Duration, error) {
		stopped.Store(true)
		<-done
		return l.longest, l.failure
	}
}

// meter returns a function that tells how many files a second have been stored since.
func (l *load) meter() func() float64 {
	began, before := time.Now(), l.stored.Load()
	return func() float64 { return float64(l.stored.Load()-before) / time.Since(began).Seconds() }
}
