//go:build linux

package mount

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// A read does not lock its file, so it waits for no other read and for no commit. That is safe because:
//
//   - A handle has a writebuffer.Reader only while the handle can be used. Whoever makes it unusable
//     closes the reader before anybody is told.
//   - The read takes the lock after all (readLocked) if the file has lost its flock or fcntl locks, or if the write
//     buffer lacks something: a newer version (view.Behind), a write that has outlasted its request (file.overdue),
//     or mapped pages that were acknowledged before it took them (backlog.isOverdue).
//   - The read notes that the kernel has pages of the file (nodes.Caching) before it looks at the write buffer, and
//     the kernel keeps a page locked until its read is answered. So dropping the pages also drops what a read under
//     way will put there.
//   - A read may overtake a write that is not acknowledged yet. That write drops the page again: see refills.go.

// Read implements fuse.RawFileSystem. It never returns a result with an error: go-fuse would send
// the status of the result, and the kernel would take the empty one for the end of the file.
func (fs *fileSystem) Read(interrupted <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	h, offset := fs.handles.get(in.Fh), int64(in.Offset)
	if h == nil {
		return nil, fuse.EBADF
	}
	buffer = buffer[:min(int(in.Size), len(buffer))]
	fillsPages := in.ReadFlags&fuse.READ_LOCKOWNER == 0 // only a read that bypasses the page cache names its owner
	if fillsPages {
		done := h.recordRefill(pagesOf(offset, len(buffer))) // see refills.go
		defer done()
		h.recordFiller(in.Pid) // see mapped.go
	}
	for first := true; ; first = false {
		var result fuse.ReadResult
		var unavailable bool // the read has timed out, or the cluster has not answered
		err := fs.await(&in.InHeader, func(ctx context.Context) (err error) {
			fs.nodes.Caching(h.Node) // for a direct handle too, since it can be mapped
			result, err = fs.readUnlocked(ctx, h, buffer, offset)
			// A conflict may mean that the write buffer has an old path, which readLocked brings up to date.
			if errors.Is(err, writebuffer.ErrUseOwner) || errors.Is(err, client.ErrConflict) {
				result, err = fs.readLocked(ctx, h, len(buffer), offset)
			}
			timedOut := context.Cause(ctx) == errTimedOut
			unavailable = timedOut || (unanswered(err) && h.usable())
			return err
		})
		if err == nil {
			return result, fuse.OK
		}
		// In a page fault, an error would kill the program with SIGBUS. So such a read retries in two cases:
		//   - The cluster refuses the read, as when a login has ended.
		//   - The cluster is unavailable, and the mount may have caused the fault itself, by dropping the file's pages
		//     (collectMapped). Any other fault in an outage fails after the timeout, as a plain read does.
		refused := waiting.IsRejection(err) && h.usable()
		droppedInOutage := unavailable && h.collected.Load()
		retries := fillsPages && (refused || droppedInOutage)
		if retries && first { // later rounds know already that this may be a page fault
			retries = mayBeInPageFault(in.Pid, fs.attrOf(h.Node).Ino)
		}
		if !retries || fs.readAborted(in.Pid, interrupted) {
			return nil, fs.status(err)
		}
		if first {
			fs.log.Warn("a program waits for a mapped page", "path", fs.nodes.Info(h.Node).Path, "error", err)
		}
		time.Sleep(signalPoll)
	}
}

// usable tells whether the handle can still be read from: it is not released, and its file is not lost.
func (h *handle) usable() bool { return h.Reader() != nil }

// readAborted tells whether a read must stop retrying, because its thread is being killed or the mount has ended.
// Thread 0 is in another PID namespace, where a fatal signal cannot be told from others, so any signal ends its wait.
func (fs *fileSystem) readAborted(thread uint32, interrupted <-chan struct{}) bool {
	if thread == 0 && isClosed(interrupted) {
		return true
	}
	return isBeingKilled(thread) || fs.ctx.Err() != nil
}

// readUnlocked reads without the file's lock. It fails with writebuffer.ErrUseOwner if the read needs that lock.
func (fs *fileSystem) readUnlocked(ctx context.Context, h *handle, buffer []byte, offset int64) (fuse.ReadResult, error) {
	reader, view := h.Reader(), fs.nodes.View(h.Node)
	if reader == nil || view.Behind || h.backlog.isOverdue() || h.LocksLost() {
		return nil, writebuffer.ErrUseOwner
	}
	if w := h.overdue.Load(); w != nil && !w.ended.Load() { // a write that has outlasted its request is still under way
		return nil, writebuffer.ErrUseOwner
	}
	if view.Size <= maxPrefetchSize {
		if data := fs.readPrefetched(h.file, offset, len(buffer)); data != nil {
			return fuse.ReadResultData(data), nil
		}
	}
	lent, err := reader.Lend(ctx, offset, len(buffer)) // bytes of the read-ahead, without a copy; see loan
	if lent != nil {
		return &loan{lent, reader}, nil
	}
	n := 0
	if err == nil {
		n, err = reader.ReadAt(ctx, buffer, offset)
	}
	if err != nil && err != io.EOF {
		return nil, openfile.AboutContent(err)
	}
	return fuse.ReadResultData(buffer[:n]), nil
}

// readLocked brings the write buffer up to date, and reads through it. It may outlast its request, so it has
// memory of its own.
func (fs *fileSystem) readLocked(ctx context.Context, h *handle, size int, offset int64) (fuse.ReadResult, error) {
	data := make([]byte, size)
	var n int
	err := h.WithLock(ctx, func() error {
		return h.Read(h.Handle, func(writeBuffer *writebuffer.Buffer) (err error) {
			fs.nodes.Caching(h.Node)
			if n, err = writeBuffer.ReadAt(data, offset); err == io.EOF {
				err = nil
			}
			return err
		})
	})
	if err != nil {
		return nil, err
	}
	return fuse.ReadResultData(data[:n]), nil
}

// loan is a fuse.ReadResult whose bytes are borrowed from the read-ahead, until go-fuse calls Done. Avoiding the copy
// saves a quarter of the time of a long read. Without the method Slices, go-fuse would call Done before it has sent
// the bytes to the kernel.
type loan struct {
	data   []byte // not empty, or go-fuse would not call Done
	reader *writebuffer.Reader
}

func (l *loan) Bytes([]byte) ([]byte, fuse.Status) { return l.data, fuse.OK }
func (l *loan) Slices() ([][]byte, fuse.Status)    { return [][]byte{l.data}, fuse.OK }
func (l *loan) Size() int                          { return len(l.data) }
func (l *loan) Done()                              { l.reader.Return() }
