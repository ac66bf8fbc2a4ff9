//go:build linux

package mount

import (
	"bytes"
	"context"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// buffers hold the bytes of writes, which may outlast their requests.
var buffers = sync.Pool{New: func() any { return new([maxRequest]byte) }}

// pendingWrite is a copy of a request to write, which it may outlast.
type pendingWrite struct {
	openfile.Write
	dropsSetID bool // the write must clear the set-user-ID and set-group-ID bits
	by         fuse.Caller
	// decided settles the race between the write and a request that gives up waiting for it. If fileSystem.write
	// sets it first, the bytes go to the write buffer. If submit sets it first, the write is dropped.
	decided atomic.Bool
	// responded settles the race that follows. If the write sets it first, the program gets the real result. If
	// submit sets it first, the program is told of a success, and a later failure is recorded as a lost write.
	responded atomic.Bool
	ended     atomic.Bool // the write buffer has taken the bytes, or refused them
}

// Write implements fuse.RawFileSystem.
func (fs *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	h, offset := fs.handles.get(in.Fh), int64(in.Offset)
	if h == nil {
		return 0, fuse.EBADF
	}
	if in.WriteFlags&fuse.WRITE_CACHE != 0 { // the kernel writes back mapped pages
		return uint32(len(data)), fs.status(fs.writeMapped(h, offset, bytes.Clone(data)))
	}
	appends, cached := in.Flags&syscall.O_APPEND != 0, !h.Direct && in.Flags&syscall.O_DIRECT == 0
	// Until the response, a read may refill a dropped page without this write: see refills.go.
	defer h.refills.reset()
	if !appends {
		h.refills.beginWrite(offset, data)
	}
	// When a write fails, its pages are dropped, together with what a program has stored in them through a mapping.
	// So a write to pages that may be mapped is forced into the write buffer. A synchronous write is not, since it
	// would fail anyway with the fsync that the kernel sends after it.
	mustNotFail := func() bool {
		return cached && in.Flags&syscall.O_DSYNC == 0 && offset/pageSize*pageSize < fs.nodes.Info(h.Node).Size && fs.mayBeMappedByAny(h.file)
	}
	var n int
	status := fs.serve(&in.InHeader, func(ctx context.Context) (err error) {
		forced := h.State() == openfile.Held && mustNotFail() // Held: the cluster refuses the file's commits for now
		n, err = fs.submit(ctx, h, in, data, forced)
		if n == 0 && err != nil && !forced && ctx.Err() == nil && mustNotFail() {
			n, err = fs.submit(ctx, h, in, data, true)
		}
		if n == 0 {
			return err
		}
		if !appends {
			_ = fs.dropRefills(ctx, h.file, pagesOf(offset, n)) // the drop goes on, and the write is accepted
		}
		return nil
	})
	if n < len(data) && cached {
		fs.dropFailed(h.file, offset+int64(n), len(data)-n)
	}
	// The kernel is about to move the end of the file over a page that lacks these bytes.
	if appends && status.Ok() && h.Direct {
		fs.dropPages(h.Node)
	}
	return uint32(n), status
}

// submit passes a copy of a write to the write buffer, and returns how many bytes are accepted. If ctx ends first,
// the write may go on in the background; see pendingWrite for what the program is told then.
func (fs *fileSystem) submit(ctx context.Context, h *handle, in *fuse.WriteIn, data []byte, forced bool) (int, error) {
	buffer := buffers.Get().(*[maxRequest]byte)
	w := &pendingWrite{by: in.Caller, dropsSetID: in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0,
		Data: append(buffer[:0], data...), Offset: int64(in.Offset), Forced: forced,
		Appends: in.Flags&syscall.O_APPEND != 0, Synchronous: in.Flags&syscall.O_DSYNC != 0}
	buffered := !w.Synchronous
	var n int
	var failure error
	err := h.WithLock(ctx, func() error {
		defer buffers.Put(buffer)
		defer w.ended.Store(true)
		n, failure = fs.write(ctx, h, w)
		if w.responded.Swap(true) && failure != nil {
			h.LoseWrite(&w.Write, failure)
		}
		return failure
	})
	if err != openfile.ErrLeftRunning {
		return n, err
	}
	if !w.decided.Swap(true) {
		return 0, err
	}
	h.overdue.Store(w) // reads take the file's lock until w has ended
	switch {
	case !buffered:
		return 0, err // its result is not known
	case w.responded.Swap(true): // it has just finished
		return n, failure
	}
	return len(data), nil // the write buffer waits for the cluster, and is going to have the bytes
}

// write returns how many bytes the write buffer has taken. The caller holds the file's lock.
func (fs *fileSystem) write(ctx context.Context, h *handle, w *pendingWrite) (int, error) {
	if fs.stopped.Load() && !w.Mapped {
		return 0, syscall.ENOTCONN // as after the end of the process
	}
	if err := h.Admit(h.Handle, &w.Write); err != nil {
		return 0, err
	}
	if w.Mapped && h.openedEmpty && h.Size() == 0 { // the truncation has overtaken the page
		return len(w.Data), nil
	}
	if err := fs.dropCapabilities(fs.ctx, h.file); err != nil {
		return 0, err
	}
	if w.dropsSetID {
		if err := fs.dropSetID(fs.ctx, h.file, w.by); err != nil {
			return 0, err
		}
	}
	if w.decided.Swap(true) {
		return 0, openfile.ErrLeftRunning
	}
	if w.Mapped || !h.Direct {
		fs.nodes.Caching(h.Node)
	}
	if w.Appends && h.recordAppend(w) { // the kernel follows the last part with an fsync
		w.Synchronous = false
	}
	n, err := h.Write(ctx, h.Handle, &w.Write)
	if n > 0 {
		h.Shown, h.openedEmpty = max(h.Shown, w.Offset+int64(n)), false
	}
	return n, err
}

// Fallocate implements fuse.RawFileSystem. It reserves nothing.
func (fs *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	const holes = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_ZERO_RANGE
	offset, length, mode := int64(in.Offset), int64(in.Length), in.Mode
	if mode&^(unix.FALLOC_FL_KEEP_SIZE|holes) != 0 {
		return fuse.Status(syscall.EOPNOTSUPP)
	}
	h := fs.handles.get(in.Fh)
	if h == nil {
		return fuse.EBADF
	}
	punches, made := mode&holes != 0, h.refills.beginHole(offset, length)
	defer h.refills.reset()
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		err := h.WithLock(ctx, func() error {
			err := h.Allocate(ctx, h.Handle, offset, length, mode&unix.FALLOC_FL_KEEP_SIZE == 0, punches)
			made.Store(punches && err == nil)
			return err
		})
		// The kernel makes the hole in its pages only after the response, and writes them back until then.
		if err == nil && punches && h.collect(ctx, fs, pagesOf(offset, int(length))) == nil && h.backlog.oldest() != nil {
			_ = h.WithLock(ctx, func() error { // the hole is stored in any case
				fs.writeBacklog(h.file)
				return nil
			})
		}
		return err
	})
}

// Lseek implements fuse.RawFileSystem. The kernel asks only for data and holes.
func (fs *fileSystem) Lseek(_ <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	h, offset, whence := fs.handles.get(in.Fh), int64(in.Offset), in.Whence
	if h == nil {
		return fuse.EBADF
	}
	mapped := fs.mayBeMappedByAny(h.file)
	var found int64
	seek := func(writeBuffer *writebuffer.Buffer) (err error) {
		switch {
		case offset < 0:
			err = io.EOF
		case mapped || h.State() == openfile.Held: // the kernel may have dirty pages where the write buffer has holes, and refused appends have no place yet
			found, err = seekWithoutHoles(offset, whence, writeBuffer.Size())
		case whence == unix.SEEK_DATA:
			found, err = writeBuffer.SeekData(offset)
		default:
			found, err = writeBuffer.SeekHole(offset)
		}
		if err == io.EOF {
			return syscall.ENXIO
		}
		return err
	}
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		err := h.WithLock(ctx, func() error { return h.Read(h.Handle, seek) })
		if err == nil {
			out.Offset = uint64(found)
		}
		return err
	})
}

// seekWithoutHoles is lseek(2) in a file that is all data.
func seekWithoutHoles(offset int64, whence uint32, size int64) (int64, error) {
	switch {
	case offset >= size:
		return 0, io.EOF
	case whence == unix.SEEK_DATA:
		return offset, nil
	}
	return size, nil
}

// minClone is how many bytes are worth a clone, which costs up to three commits.
const minClone = 256 << 10

// CopyFileRange implements fuse.RawFileSystem. After EOPNOTSUPP the kernel copies the bytes itself.
func (fs *fileSystem) CopyFileRange(_ <-chan struct{}, in *fuse.CopyFileRangeIn) (written uint32, _ fuse.Status) {
	source, target := fs.handles.get(in.FhIn), fs.handles.get(in.FhOut)
	// One call copies less than 2 GiB, in whole multiples of maxRequest.
	from, to, length := int64(in.OffIn), int64(in.OffOut), int64(min(in.Len, math.MaxInt32&^(maxRequest-1)))
	switch {
	case source == nil || target == nil:
		return 0, fuse.EBADF
	case min(length, fs.nodes.Info(source.Node).Size-from) < minClone || inodes.SnapshotOf(fs.nodes.Info(source.Node).Path) != "":
		return 0, fuse.Status(syscall.EOPNOTSUPP)
	}
	first, second := source.file, target.file
	if first.Node.ID > second.Node.ID {
		first, second = second, first
	}
	status := fs.serve(&in.InHeader, func(ctx context.Context) error {
		var copied int64
		err := first.WithLock(ctx, func() (err error) {
			if second != first {
				if err := second.Take(fs.ctx); err != nil {
					return err
				}
				defer second.Give()
			}
			target.refills.reset()
			copied, err = target.Clone(ctx, target.Handle, to, source.File, source.Handle, from, length)
			if err == openfile.ErrCannotClone {
				return syscall.EOPNOTSUPP
			}
			return err
		})
		if err == nil {
			written = uint32(copied)
		}
		return err
	})
	return written, status
}

// dropPages has the kernel forget the pages and the size of a node, if they are outdated. The caller must not hold
// the file's lock, and the kernel holds no page for its request.
func (fs *fileSystem) dropPages(n *node) { fs.dropPagesOf(n, fs.nodes.View(n)) }

func (fs *fileSystem) dropPagesOf(n *node, v inodes.View) {
	if v.Outdated != 0 {
		fs.nodes.DroppingPages(n)
		fs.invalidate(fs.nodes.FileOf(n), allPages)
		fs.nodes.PagesDropped(n, v.Outdated)
	}
}

// dropAttributes has the kernel ask for the attributes of a node again. It never waits.
func (fs *fileSystem) dropAttributes(id uint64) { _ = fs.kernel.InodeNotify(id, -1, 0) }
