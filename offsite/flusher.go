package offsite

import (
	"context"
	"os"
	"slices"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/batch"
)

const (
	// flushedAlone is how many files get an fsync of their own. A restore of so few must not wait for all that
	// other programs have written to the file system.
	flushedAlone = 128
	smallFile    = 256 << 10 // bytes; the flush of a larger one costs little beside its data
)

// flusher makes the files of a restore durable. Many small ones share a flush of their file system.
type flusher struct {
	small  atomic.Int64
	shares func(*os.File) bool
	ask    func(context.Context, *os.File) (failure error, begun bool, err error)
}

// newFlusher returns a flusher. flushAll flushes the whole file system that a file is on, and shares tells
// whether such a flush may replace the fsync of a file.
func newFlusher(flushAll func(*os.File) error, shares func(*os.File) bool) *flusher {
	batches := &batch.Batcher[*os.File, error]{
		Limit: 1,
		Fit:   func(waiting []*os.File) int { return len(waiting) },
		Carry: func(files []*os.File) []error { return slices.Repeat([]error{flushAll(files[0])}, len(files)) },
		Start: func(send func()) bool {
			go send() // those who ask wait for it
			return true
		},
	}
	return &flusher{shares: shares, ask: batches.Ask}
}

func (f *flusher) flush(file *os.File, size int64) error {
	if size <= smallFile && f.small.Add(1) > flushedAlone && f.shares(file) {
		if failure, _, err := f.ask(context.Background(), file); failure == nil && err == nil {
			return writeError(file)
		}
	}
	return file.Sync() // also after a shared flush has failed, which may concern another file
}
