//go:build linux

package mount

import (
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"
)

// queued is a file that the cluster does not have yet, or attributes of a directory. The turn of
// the file guards data, handle and what is in attributes.
type queued struct {
	at         name // zero for a directory
	since      time.Time
	data       []byte
	handle     *handle           // nil after the close
	attributes map[string]string // nil for a file
}

// queue holds what Config.Writeback has yet to store. The zero value is empty.
type queue struct {
	locating singleflight.Group // by the node of a directory
	// The room that quotas leave once the queue is stored.
	byteQuotas, fileQuotas quotas

	mu    sync.Mutex
	files map[*file]*queued
	batch []*file // that are complete, and wait for more to be sent with
}

// complete adds a file to the next batch, and tells whether that is full.
func (q *queue) complete(f *file) (full bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.batch = append(q.batch, f)
	return len(q.batch) >= queueBatch
}

func (q *queue) inBatch(f *file) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.Contains(q.batch, f)
}

func (q *queue) takeBatch() (batch []*file) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch, q.batch = q.batch, nil
	return batch
}

// get returns nil for a file that is not queued.
func (q *queue) get(f *file) *queued {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.files[f]
}

func (q *queue) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.files) == 0
}

func (q *queue) all() map[*file]*queued {
	q.mu.Lock()
	defer q.mu.Unlock()
	return maps.Clone(q.files)
}

// oldest returns the file that has waited longest if the queue is full, else nil.
func (q *queue) oldest() (oldest *file) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.files) < maxQueued {
		return nil
	}
	for f, item := range q.files {
		if oldest == nil || item.since.Before(q.files[oldest].since) {
			oldest = f
		}
	}
	return oldest
}

func (q *queue) add(f *file, item *queued) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.files == nil {
		q.files = make(map[*file]*queued)
	}
	q.files[f] = item
}

func (q *queue) remove(f *file) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.files, f)
}
