//go:build linux

package mount

import (
	"context"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// An append goes to the end of the file in the cluster, wherever the kernel takes that end to be. So it should
// bypass the kernel's pages, which would hold it at the wrong offset, and which split it: if its first page is not
// cached, the bytes up to the end of that page come in a request of their own. A commit between the two
// requests lets another machine append in the middle of the write.

const (
	// restWait is how long the timer of commits waits for the rest of an append. If the writer gets no
	// processor for longer, the parts are committed separately.
	restWait = 250 * time.Millisecond
	restPoll = time.Millisecond
)

// writesDirectly tells whether a handle with these flags of open(2) bypasses the kernel's pages. One for synchronous
// writes does too: the bytes of one that fails could not be taken out of a page that a mapping has changed. Before
// Linux 6.6 such a handle cannot be mapped, and its writes leave the old bytes in the cache.
func (fs *fileSystem) writesDirectly(flags uint32) bool {
	if fs.mapsUncached {
		return flags&(syscall.O_APPEND|syscall.O_DSYNC) != 0
	}
	return flags&syscall.O_APPEND != 0 && flags&syscall.O_ACCMODE == syscall.O_WRONLY
}

// recordAppend records whether the kernel may have more of the same write. It tells whether the append may be a
// part of a write, which must not be committed by itself. The caller has the turn.
func (h *handle) recordAppend(w *pendingWrite) (part bool) {
	start, follows := w.Offset%pageSize, time.Since(h.splitAt) < restWait
	h.splitAt = time.Time{}
	if !h.Direct && start != 0 && start+int64(len(w.Data)) == pageSize {
		h.splitAt = time.Now()
	}
	return follows || !h.splitAt.IsZero()
}

// commitBetweenAppends is the commit of the timer. The kernel itself keeps close and fsync out of a write.
func (f *file) commitBetweenAppends(ctx context.Context) error {
	for {
		if err := f.Take(ctx); err != nil {
			return err
		}
		if time.Since(f.splitAt) >= restWait {
			defer f.Give()
			return f.CommitIfOpen()
		}
		f.Give()
		if err := dfs.Sleep(ctx, restPoll); err != nil {
			return err
		}
	}
}
