//go:build linux

package openfile

import (
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has an exception to rule 2 in doc.go. A full local disk reuses the blocks of a file that is truncated or
// deleted, and "sort -o f f" or "rm f; echo $text >f" counts on that: the old content is gone already. The cluster
// frees chunks later, and others may take the quota. So the new content is accepted up to the old size, and held.

const (
	freedBlock      = 4 << 10          // bytes, as on ext4; the old size is rounded up to whole blocks
	freedAge        = 10 * time.Minute // for which a path keeps its old size while its file is not open
	maxFreed        = 4096             // paths that are remembered
	maxHeldRewrites = 2 * maxHeld      // truncations fail from maxHeld on, and the rewrites under way must still fit
)

// freedPaths remembers how large files were before this mount truncated or deleted them. The zero value is empty.
type freedPaths struct {
	mu     sync.Mutex
	byPath map[string]freedSize
}

type freedSize struct {
	bytes int64
	until time.Time
}

// put keeps the old size of a path, unless a larger one is known.
func (p *freedPaths) put(path string, bytes int64) {
	bytes = max(bytes, p.get(path))
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byPath == nil || len(p.byPath) >= maxFreed {
		p.byPath = make(map[string]freedSize)
	}
	p.byPath[path] = freedSize{bytes, time.Now().Add(freedAge)}
}

func (p *freedPaths) remove(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.byPath, path)
}

// get returns the old size of a path, or 0.
func (p *freedPaths) get(path string) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if freed := p.byPath[path]; time.Now().Before(freed.until) {
		return freed.bytes
	}
	return 0
}

// RecordDeleted notes the size of a file that this mount has deleted, for a new file at its path.
func (m *Mount[F]) RecordDeleted(path string, size int64) { m.freed.put(path, size) }

// recordTruncated notes the size that the file had before a truncation, and how much of that was stored.
func (f *File[F]) recordTruncated(size, stored int64) {
	f.freed = max(f.freed, size)
	f.m.freed.put(f.path(), stored)
}

// recordRewritten notes that new content is stored. Unless that needed the exception, a later open gets none.
func (f *File[F]) recordRewritten() {
	if f.freed > 0 && !f.reused && f.writeBuffer.Size() > 0 {
		f.m.freed.remove(f.path())
	}
}

// freedLimit returns the size to which the file may grow back.
func (f *File[F]) freedLimit() int64 { return (f.freed + freedBlock - 1) / freedBlock * freedBlock }

// mayHoldRewrite tells whether a rejection, which may be nil, is only for lack of space or quota, and whether the
// file can wait for its end.
func (f *File[F]) mayHoldRewrite(rejection error) bool {
	if code := dfs.CodeOf(rejection); code != dfs.NoSpace && code != dfs.OverQuota {
		return false
	}
	return f.State() == Held || f.State() != Lost && f.m.heldFiles.Load() < maxHeldRewrites
}

// reusesFreed tells whether a write is admitted in spite of a rejection, because it refills what was freed. Like a
// local disk, it cuts a write short that goes beyond that, so that no smaller write can follow a refused one.
func (f *File[F]) reusesFreed(w *Write, rejection error) bool {
	if !f.mayHoldRewrite(rejection) {
		return false
	}
	limit := f.freedLimit()
	size, length := f.writeBuffer.Size(), int64(len(w.Data))
	excess := size + w.growth(size) - limit
	if limit == 0 || size > limit || excess >= length {
		return false
	}
	f.reused = true
	w.Data = w.Data[:length-max(0, excess)]
	hasOtherWrites := f.State() == Held && f.writeBuffer.Changed() && !f.appends
	if w.Appends && hasOtherWrites { // an append could follow those only after their commit
		w.Appends, w.Offset = false, size
	}
	return true
}
