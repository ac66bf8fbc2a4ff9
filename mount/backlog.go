//go:build linux

package mount

import (
	"context"
	"sync"

	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// While the kernel waits for the mount to accept a program's mapped pages, the program cannot be killed. And if the
// mount fails the write, the kernel forgets the pages. So such a write must be short and must not fail, even when a
// commit holds the file's lock through an outage. The pages therefore pass through a backlog, which has three states:
//
//   - empty;
//   - waiting: the kernel waits until the write buffer has each write;
//   - overdue: a write has waited for slowRequest. Writes are acknowledged at once, and reads need the file's lock.
//     This lasts until the backlog is empty.
//
// The first write of an overdue backlog is in line for the file's lock. So all later requests find the pages in the
// write buffer, and it is the fsync or flush after them that waits for the cluster, times out or is interrupted.

// maxBacklog is how many bytes all backlogs of a mount hold before the kernel has to wait for the cluster.
const maxBacklog = 128 << 20

// mappedWrite is pages that the kernel writes back through a handle.
type mappedWrite struct {
	pendingWrite
	through *handle
	err     error // the write buffer's result; the file's lock guards it
}

// backlog is the mapped writes of one file that its write buffer has yet to take, oldest first. It does not need the
// file's lock.
type backlog struct {
	mu      sync.Mutex
	writes  []*mappedWrite
	overdue bool
}

// add appends a write, and tells whether the backlog is overdue.
func (b *backlog) add(w *mappedWrite) (overdue bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writes = append(b.writes, w)
	return b.overdue
}

// oldest returns nil if there is no write.
func (b *backlog) oldest() *mappedWrite {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.writes) == 0 {
		return nil
	}
	return b.writes[0]
}

func (b *backlog) removeOldest() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.writes[0] = nil
	b.writes = b.writes[1:]
	if len(b.writes) == 0 {
		b.overdue = false
	}
}

func (b *backlog) setOverdue() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.overdue = len(b.writes) > 0
}

func (b *backlog) isOverdue() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.overdue
}

func (b *backlog) isWaiting() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.writes) > 0 && !b.overdue
}

// writeMapped accepts mapped pages that the kernel writes back. It takes ownership of data.
func (fs *fileSystem) writeMapped(h *handle, offset int64, data []byte) error {
	h.everMapped.Store(true)
	done := h.refills.hold(pagesOf(offset, len(data))) // the kernel holds these pages until the response
	defer done()
	// The pages may lack a write(2) that is under way (see refills.go). Copy its bytes in now, since that write may end
	// before the pages get the file's lock.
	h.refills.overlay(offset, data)
	w := &mappedWrite{Data: data, Offset: offset, Mapped: true, Forced: true, Since: *h.cleanAt.Load(), through: h}
	fits := fs.backlogged.Add(int64(len(data))) <= maxBacklog
	if overdue := h.backlog.add(w); overdue && fits {
		return nil
	}
	// Count the request as received only after add, or the barrier could pass without seeing the write in the backlog.
	fs.barrier.enter()
	defer fs.barrier.leave()
	ctx := fs.ctx
	if fits { // else the kernel waits without a timeout
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, slowRequest)
		defer cancel()
	}
	err := h.Eventually(ctx, func() error {
		fs.writeBacklog(h.file)
		return w.err
	})
	if err != openfile.ErrLeftRunning || fs.ctx.Err() != nil {
		return err
	}
	// The write has waited for slowRequest. Acknowledge it; it stays in line for the file's lock.
	h.backlog.setOverdue()
	return nil
}

// writeBacklog empties the backlog of a file into its write buffer. The caller holds the file's lock.
func (fs *fileSystem) writeBacklog(f *file) {
	for w := f.backlog.oldest(); w != nil; w = f.backlog.oldest() {
		f.refills.overlay(w.Offset, w.Data) // again, for a write(2) or a hole that has begun while w waited
		_, w.err = fs.write(fs.ctx, w.through, &w.pendingWrite)
		if w.err != nil { // the kernel may have been told of a success
			f.LoseWrite(&w.Write, w.err)
		}
		fs.backlogged.Add(-int64(len(w.Data)))
		f.backlog.removeOldest()
	}
}
