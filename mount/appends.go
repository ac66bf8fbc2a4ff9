//go:build linux

package mount

import (
	"context"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// An append goes to the end of the file in the cluster, even if the kernel knows another size. So an append should
// bypass the page cache, for two reasons. The cache would hold the bytes at the wrong offset. And the cache splits a
// write: if its first page is not cached, the bytes up to the end of that page come in a request of their own. A
// commit between the two requests lets another machine append in the middle of the write.

const (
	// restWait is how long the timer of commits waits for the rest of an append. If the writer gets no
	// processor for longer, the parts are committed separately.
	restWait = 250 * time.Millisecond
	restPoll = time.Millisecond
)

// writesDirectly tells whether a handle with these flags of open(2) bypasses the page cache. Handles for appends do.
// So do handles for synchronous writes, because the bytes of a failed write could not be taken out of a page that a
// mapping has changed. Before Linux 6.6 a direct handle cannot be mapped, and its writes leave the old bytes in the
// cache, so there only write-only append handles are direct.
func (fs *fileSystem) writesDirectly(flags uint32) bool {
	if fs.mapsUncached {
		return flags&(syscall.O_APPEND|syscall.O_DSYNC) != 0
	}
	return flags&syscall.O_APPEND != 0 && flags&syscall.O_ACCMODE == syscall.O_WRONLY
}

// recordAppend updates splitAt, and tells whether an append may be one part of a write that the kernel has split, and
// so must not be committed by itself. A first part begins inside a page and ends exactly at the end of that page. The
// next append within restWait counts as the rest. The caller holds the file's lock.
func (h *handle) recordAppend(w *pendingWrite) (isPart bool) {
	isRest := h.awaitsRest()
	offsetInPage := w.Offset % pageSize
	fillsUpPage := offsetInPage != 0 && offsetInPage+int64(len(w.Data)) == pageSize
	if fillsUpPage && !h.Direct {
		h.splitAt = time.Now()
		return true
	}
	h.splitAt = time.Time{}
	return isRest
}

// awaitsRest tells whether the first part of a split append may have arrived without its rest. The caller holds the
// file's lock.
func (f *file) awaitsRest() bool { return time.Since(f.splitAt) < restWait }

// commitBetweenAppends is the periodic commit. It waits while only the first part of a split append has arrived.
// Close and fsync need no such care, because the kernel does not let them run during a write.
func (f *file) commitBetweenAppends(ctx context.Context) error {
	for {
		if err := f.Take(ctx); err != nil {
			return err
		}
		if !f.awaitsRest() {
			defer f.Give()
			return f.CommitIfOpen()
		}
		f.Give()
		if err := dfs.Sleep(ctx, restPoll); err != nil {
			return err
		}
	}
}
