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

// pendingWrite is a copy of a write request, since the write may go on after the request has been answered.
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
	appends := in.Flags&syscall.O_APPEND != 0
	cached := !h.Direct && in.Flags&syscall.O_DIRECT == 0 // the write has passed through the page cache
	// Until the response, a read may refill a dropped page without this write: see refills.go.
	defer h.refills.reset()
	if !appends {
		h.refills.beginWrite(offset, data)
	}
	// When a write fails, its pages are dropped, together with what a program has stored in them through a mapping.
	// So a write to pages that may be mapped is forced into the write buffer. A synchronous write is not, since it
	// would fail anyway with the fsync that the kernel sends after it.
	mustNotFail := func() bool {
		if !cached || in.Flags&syscall.O_DSYNC != 0 {
			return false
		}
		pageStart := offset / pageSize * pageSize
		return pageStart < fs.nodes.Info(h.Node).Size && fs.mayBeMappedByAny(h.file)
	}
	var n int
	status := fs.serve(&in.InHeader, func(ctx context.Context) (err error) {
		// mustNotFail reads /proc, so it is asked only if the write is likely to be rejected, or has been.
		forced := h.State() == openfile.Held && mustNotFail() // Held: the cluster refuses the file's commits for now
		n, err = fs.submit(ctx, h, in, data, forced)
		rejected := n == 0 && err != nil && ctx.Err() == nil
		if rejected && !forced && mustNotFail() {
			forced = true
			n, err = fs.submit(ctx, h, in, data, forced)
		}
		if n == 0 {
			return err
		}
		if !appends {
			_ = fs.dropRefills(ctx, h.file, pagesOf(offset, n)) // after a timeout the drop goes on in the background
		}
		return nil
	})
	if n < len(data) && cached {
		fs.dropFailed(h.file, offset+int64(n), len(data)-n)
	}
	// After a direct append the kernel raises the size. A cached last page would then show zeros for the new bytes.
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
	buffered := !w.Synchronous // read now, since fs.write may clear the field concurrently
	var n int
	var failure error
	err := h.WithLock(ctx, func() error {
		defer buffers.Put(buffer)
		defer w.ended.Store(true)
		n, failure = fs.write(ctx, h, w)
		acknowledged := w.responded.Swap(true) // submit has already told the program of a success
		if acknowledged && failure != nil {
			h.LoseWrite(&w.Write, failure)
		}
		return failure
	})
	if err != openfile.ErrLeftRunning {
		return n, err
	}
	// The request has been given up, and the function above is still running.
	if begun := w.decided.Swap(true); !begun { // fs.write is going to drop the bytes
		return 0, err
	}
	h.overdue.Store(w) // reads take the file's lock until w has ended
	if !buffered {
		return 0, err // a synchronous write must not be acknowledged before its commit
	}
	if finished := w.responded.Swap(true); finished {
		return n, failure
	}
	return len(w.Data), nil // the write buffer waits for the cluster, and is going to have the admitted bytes
}

// write puts a write into the write buffer, and returns how many bytes were taken. It first drops the file's
// capabilities and set-ID bits, as a write must. The caller holds the file's lock.
func (fs *fileSystem) write(ctx context.Context, h *handle, w *pendingWrite) (int, error) {
	if fs.stopped.Load() && !w.Mapped {
		return 0, syscall.ENOTCONN // as after the end of the process
	}
	if err := h.Admit(h.Handle, &w.Write); err != nil {
		return 0, err
	}
	truncated := h.openedEmpty && h.Size() == 0
	if w.Mapped && truncated { // discard a page from before the O_TRUNC; see truncateAtOpen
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
	if givenUp := w.decided.Swap(true); givenUp {
		return 0, openfile.ErrLeftRunning
	}
	if w.Mapped || !h.Direct {
		fs.nodes.Caching(h.Node)
	}
	// Do not commit a part of a split append by itself. The kernel follows the last part with an fsync.
	if w.Appends && h.recordAppend(w) {
		w.Synchronous = false
	}
	n, err := h.Write(ctx, h.Handle, &w.Write)
	if n > 0 {
		h.Shown = max(h.Shown, w.Offset+int64(n))
		h.openedEmpty = false
	}
	if !w.Mapped {
		h.commitIfReplaced(fs)
	}
	return n, err
}

// Fallocate implements fuse.RawFileSystem. It grows the file or makes a hole, but reserves no space.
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
	grows, punches := mode&unix.FALLOC_FL_KEEP_SIZE == 0, mode&holes != 0
	holeMade := h.refills.beginHole(offset, length)
	defer h.refills.reset()
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		err := h.WithLock(ctx, func() error {
			err := h.Allocate(ctx, h.Handle, offset, length, grows, punches)
			holeMade.Store(punches && err == nil)
			h.commitIfReplaced(fs)
			return err
		})
		if err != nil || !punches {
			return err
		}
		// The kernel zeroes the hole in its pages only after the response, so its dirty pages still have the old bytes.
		// Take those pages in now, while refills.overlay applies the hole to them. The hole is stored already, so a
		// failure here is not reported.
		err = h.collect(ctx, fs, pagesOf(offset, int(length)))
		if err == nil && h.backlog.oldest() != nil {
			_ = h.WithLock(ctx, func() error {
				fs.writeBacklog(h.file)
				return nil
			})
		}
		return nil
	})
}

// Lseek implements fuse.RawFileSystem. The kernel asks only for data and holes.
func (fs *fileSystem) Lseek(_ <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	h, offset, whence := fs.handles.get(in.Fh), int64(in.Offset), in.Whence
	if h == nil {
		return fuse.EBADF
	}
	if status := fs.revalidate(&in.InHeader); !status.Ok() { // an outdated end would be taken for the end of the data
		return status
	}
	mapped := fs.mayBeMappedByAny(h.file)
	var found int64
	seek := func(writeBuffer *writebuffer.Buffer) (err error) {
		switch {
		case offset < 0:
			err = io.EOF
		case mapped || h.State() == openfile.Held:
			// The holes are not known: dirty mapped pages may fill them, and refused appends have no offset yet.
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
	if source == nil || target == nil {
		return 0, fuse.EBADF
	}
	info := fs.nodes.Info(source.Node)
	tooShort := min(length, info.Size-from) < minClone
	if tooShort || inodes.SnapshotOf(info.Path) != "" {
		return 0, fuse.Status(syscall.EOPNOTSUPP)
	}
	first, second := source.file, target.file // in the order in which they are locked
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
// the file's lock, nor be serving a request for which the kernel has locked a page of the file.
func (fs *fileSystem) dropPages(n *node) { fs.dropPagesOf(n, fs.nodes.View(n)) }

func (fs *fileSystem) dropPagesOf(n *node, v inodes.View) {
	if v.Outdated != 0 {
		fs.nodes.DroppingPages(n)
		fs.invalidate(fs.nodes.FileOf(n), allPages)
		fs.nodes.PagesDropped(n, v.Outdated)
	}
}

// dropAttributes has the kernel ask for the attributes of a node again. It never waits.
func (fs *fileSystem) dropAttributes(id uint64) {
	const noPages = -1 // as the offset
	_ = fs.kernel.InodeNotify(id, noPages, 0)
}
