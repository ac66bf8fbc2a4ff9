//go:build linux

package openfile

import (
	"context"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/lru"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// This file has an exception to rule 2 in doc.go. A full local disk reuses the blocks of a file that is truncated or
// deleted, and a local file stays writable while it is open. "sort -o f f" or "rm f; echo $text >f" counts on that:
// the old content is gone already. The cluster frees chunks later, others may take the quota, and a login may end at
// any moment. So the new content is accepted up to the old size, and held.

const (
	freedBlock      = 4 << 10          // bytes, as on ext4; the old size is rounded up to whole blocks
	freedAge        = 10 * time.Minute // for which an old size is kept while its file is not open
	maxFreed        = 4096             // old sizes that are remembered
	maxHeldRewrites = 2 * maxHeld      // truncations fail from maxHeld on, and the rewrites under way must still fit
)

// freedSizes remembers how large files were before this mount truncated or deleted them. The zero value is empty.
type freedSizes struct {
	create sync.Once
	sizes  lru.Cache[freedKey, freedSize]
}

// freedKey is the inode of a truncated file, which may be renamed, or the path of a deleted file.
type freedKey struct {
	inode uint64
	path  string
}

type freedSize struct {
	bytes int64
	until time.Time
}

func (s *freedSizes) cache() lru.Cache[freedKey, freedSize] {
	s.create.Do(func() { s.sizes = lru.New[freedKey, freedSize](maxFreed, nil) })
	return s.sizes
}

// put keeps an old size, unless a larger one is known.
func (s *freedSizes) put(key freedKey, bytes int64) {
	s.cache().Add(key, freedSize{max(bytes, s.get(key)), time.Now().Add(freedAge)})
}

// get returns an old size, or 0.
func (s *freedSizes) get(key freedKey) int64 {
	if freed, _ := s.cache().Peek(key); time.Now().Before(freed.until) {
		return freed.bytes
	}
	return 0
}

// of returns the size to which a file may grow back, or 0.
func (s *freedSizes) of(file inodes.Inode) int64 {
	return max(s.get(freedKey{inode: file.Inode}), s.get(freedKey{path: file.Path}))
}

func (s *freedSizes) forget(file inodes.Inode) {
	s.cache().Remove(freedKey{inode: file.Inode})
	s.cache().Remove(freedKey{path: file.Path})
}

// RecordDeleted notes the size of a file that this mount has deleted, for a new file at its path.
func (m *Mount[F]) RecordDeleted(file inodes.Inode, size int64) {
	m.freed.put(freedKey{path: file.Path}, max(size, m.freed.of(file)))
}

// recordTruncated notes the size that the file had before a truncation, and how much of that was stored.
func (f *File[F]) recordTruncated(size, stored int64) {
	f.freed = max(f.freed, size)
	f.m.freed.put(freedKey{inode: f.inode()}, stored)
}

// recordRewritten notes that new content is stored. Unless that needed the exception, a later open gets none.
func (f *File[F]) recordRewritten() {
	if f.freed > 0 && !f.reused && f.writeBuffer.Size() > 0 {
		f.m.freed.forget(f.m.Nodes.Info(f.Node))
	}
}

// IsOnlyRewritten tells whether the file takes the place of content that this mount has truncated or deleted, and no
// handle can read it. It takes the lock, and returns false if ctx ends first.
func (f *File[F]) IsOnlyRewritten(ctx context.Context) bool {
	if f.Take(ctx) != nil {
		return false
	}
	defer f.Give()
	hasReader := f.AnyHandle(func(h *Handle) bool { return !h.Writable || h.Mappable })
	return f.freed > 0 && !hasReader
}

// freedLimit returns the size to which the file may grow back.
func (f *File[F]) freedLimit() int64 { return (f.freed + freedBlock - 1) / freedBlock * freedBlock }

// mayHoldRewrite tells whether an error, which may be nil, is a rejection, and whether the file can wait for its end.
func (f *File[F]) mayHoldRewrite(rejection error) bool {
	if !waiting.IsRejection(rejection) {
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
