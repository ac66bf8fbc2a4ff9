package offsite

import (
	"context"
	"os"
	"slices"
	"sync/atomic"

	"github.com/dfs-go/dfs-go/internal/batch"
)

const (
	// flushedAlone is how many small files get an fsync of their own before the rest share flushes. A flush of the
	// file system also waits for the writes of other programs, which a restore of a few files should not.
	flushedAlone = 128
	smallFile    = 256 << 10 // bytes; the fsync of a larger file costs little beside the writing of its data
)

// flusher makes the files of a restore durable. Many small ones share a flush of their file system.
type flusher struct {
	smallFiles atomic.Int64 // how many were flushed so far
	shares     func(*os.File) bool
	batches    *batch.Batcher[*os.File, error] // each batch is one flush of the file system
}

// newFlusher returns a flusher. flushAll flushes the whole file system that a file is on, and shares tells
// whether such a flush may replace the fsync of a file.
func newFlusher(flushAll func(*os.File) error, shares func(*os.File) bool) *flusher {
	batches := &batch.Batcher[*os.File, error]{
		// One flush runs at a time, and the next one serves all the files that have queued meanwhile.
		Limit: 1,
		Fit:   func(waiting []*os.File) int { return len(waiting) },
		Carry: func(files []*os.File) []error {
			err := flushAll(files[0])
			return slices.Repeat([]error{err}, len(files))
		},
		Start: func(send func()) bool {
			go send() // the callers of flush wait for it
			return true
		},
	}
	return &flusher{shares: shares, batches: batches}
}

// flush makes a written file durable.
func (f *flusher) flush(file *os.File, size int64) error {
	if size > smallFile {
		return file.Sync()
	}
	if f.smallFiles.Add(1) > flushedAlone && f.shares(file) {
		flushErr, _, err := f.batches.Ask(context.Background(), file)
		if flushErr == nil && err == nil {
			return writeError(file)
		}
	}
	return file.Sync() // also after a shared flush has failed, which may concern another file
}
