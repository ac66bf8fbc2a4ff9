//go:build linux

package mount

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// buffers hold the bytes of writes, which may outlast their requests.
var buffers = sync.Pool{New: func() any { return new([maxRequest]byte) }}

// use does something with an open file whose draft is ready, while nobody else does. As with seize,
// do must not use the memory of the request.
func (fs *fileSystem) use(ctx context.Context, id uint64, do func(*handle) error) error {
	h := fs.handles.get(id)
	if h == nil {
		return syscall.EBADF
	}
	return fs.inTurn(ctx, h.file, func() error {
		if err := fs.usable(h); err != nil {
			return err
		}
		return do(h)
	})
}

func (fs *fileSystem) usable(h *handle) error {
	if err := h.check(); err != nil {
		return err
	}
	return fs.ready(h.file)
}

// pendingWrite is a copy of a request to write, which it may outlast.
type pendingWrite struct {
	data       []byte
	offset     int64
	mapped     bool // the kernel writes back a page
	refusable  bool // it fails while the cluster refuses earlier writes
	appends    bool
	dropsSetID bool
	by         fuse.Caller
	// decided is set by whoever comes first: the draft that takes the bytes, or the caller that gives up.
	decided atomic.Bool
	ended   atomic.Bool // the draft has taken the bytes, or refused them
}

// Write implements fuse.RawFileSystem.
func (fs *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	h := fs.handles.get(in.Fh)
	if h == nil {
		return 0, fuse.EBADF
	}
	if in.WriteFlags&fuse.WRITE_CACHE != 0 {
		return uint32(len(data)), fs.status(fs.writeMapped(h, int64(in.Offset), bytes.Clone(data)))
	}
	buffer := buffers.Get().(*[maxRequest]byte)
	w := &pendingWrite{
		data:       append(buffer[:0], data...),
		offset:     int64(in.Offset),
		by:         in.Caller,
		dropsSetID: in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0,
	}
	if refused, _ := h.refusal.state(); refused {
		// When a write fails, the kernel forgets what is in its pages, also what was stored through a mapping.
		hasPage := w.offset/pageSize*pageSize < fs.nodes.Info(h.node).Size
		w.refusable = !hasPage || !fs.mayBeMappedByAny(h.file)
	}
	defer h.refills.reset()
	w.appends = in.Flags&syscall.O_APPEND != 0
	if !w.appends {
		h.refills.beginWrite(w.offset, data)
	}
	// The kernel follows a synchronous write with an fsync only if it has gone through its cache.
	commits := in.Flags&syscall.O_DSYNC != 0 && (h.direct || in.Flags&syscall.O_DIRECT != 0)
	// After a loss that nobody has asked about, as by a shell, the next writer finds out at once whether the cause remains.
	commits = commits || !h.saving.Load() && fs.losses.has(fs.nodes.Info(h.node).Inode)
	status := fs.serve(&in.InHeader, func(ctx context.Context) error {
		err := fs.inTurn(ctx, h.file, func() error {
			defer buffers.Put(buffer)
			return fs.write(h, w)
		})
		if err == errLeftRunning && w.decided.Swap(true) {
			h.overdue.Store(w)
			if w.appends { // it is accepted: a second try would write it twice
				err = nil
			}
		}
		if err == nil && !w.appends {
			err = fs.dropRefills(ctx, h.file, pagesOf(w.offset, len(w.data)))
		}
		if err != nil || !commits {
			return err
		}
		if err = fs.eventually(ctx, h.file, func() error { return fs.flush(h) }); err == errLeftRunning {
			return syscall.EIO // the write is accepted, but not durable
		}
		return err
	})
	// The kernel is about to move the end of the file over a page that lacks these bytes.
	if w.appends && status.Ok() && h.direct {
		fs.dropPages(h.node)
	}
	return uint32(len(w.data)), status
}

func (fs *fileSystem) write(h *handle, w *pendingWrite) (err error) {
	defer w.ended.Store(true)
	if err := h.check(); err != nil {
		return err
	}
	if fs.stopped.Load() && !w.mapped {
		return syscall.ENOTCONN // as after the end of the process
	}
	if err := fs.follow(h.file); err != nil {
		return err
	}
	if h.keeps() && w.refusable {
		if err := fs.commit(h.file); err != nil {
			return err
		}
	}
	if err := fs.checkQuota(h.file, w.growth(h.draft.Size())); err != nil {
		return err
	}
	if err := fs.dropCapabilities(fs.ctx, h.file); err != nil {
		return err
	}
	if w.dropsSetID {
		if err := fs.dropSetID(fs.ctx, h.file, w.by); err != nil {
			return err
		}
	}
	if w.decided.Swap(true) {
		return errLeftRunning
	}
	h.noteWrite()
	h.refusal.reported = false
	h.mapped = h.mapped || w.mapped
	h.kernelSize = max(h.kernelSize, w.offset+int64(len(w.data)))
	if w.mapped || !h.direct {
		fs.nodes.Caching(h.node)
	}
	if w.appends {
		h.noteAppend(w)
		_, err = h.draft.Append(w.data)
		return fs.edited(h.file, inodes.Appended, err)
	}
	_, err = h.draft.WriteAt(w.data, w.offset)
	if w.mapped && errors.Is(err, client.ErrNoSpace) && h.draft.Merge(client.Attributes{}) == nil { // that frees its spool
		_, err = h.draft.WriteAt(w.data, w.offset)
	}
	return fs.edited(h.file, inodes.Wrote, err)
}

// Fallocate implements fuse.RawFileSystem. It reserves nothing.
func (fs *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	const holes = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_ZERO_RANGE
	offset, length, mode := int64(in.Offset), int64(in.Length), in.Mode
	if mode&^(unix.FALLOC_FL_KEEP_SIZE|holes) != 0 {
		return fuse.Status(syscall.EOPNOTSUPP)
	}
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		return fs.use(ctx, in.Fh, func(h *handle) (err error) {
			grows := mode&unix.FALLOC_FL_KEEP_SIZE == 0 && offset+length > h.draft.Size()
			if !grows && mode&holes == 0 {
				return nil
			}
			if h.keeps() {
				if err := fs.commit(h.file); err != nil {
					return err
				}
			}
			if grows {
				if err := fs.checkQuota(h.file, offset+length-h.draft.Size()); err != nil {
					return err
				}
			}
			h.noteWrite()
			h.refills.reset()
			if mode&holes != 0 {
				err = h.draft.Punch(offset, length)
			}
			if err == nil && grows {
				err = h.draft.Grow(offset + length)
			}
			if err = fs.edited(h.file, inodes.Wrote, err); err != nil || mode&holes == 0 {
				return err
			}
			// Later, the hole would erase what others have written meanwhile.
			if err = fs.commit(h.file); err != nil {
				fs.nodes.Rewritten(h.node) // after an error the kernel keeps the pages of the hole
			}
			return err
		})
	})
}

// Lseek implements fuse.RawFileSystem. The kernel asks only for data and holes.
func (fs *fileSystem) Lseek(_ <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	offset, whence := int64(in.Offset), in.Whence
	mapped := fs.mayBeMappedByAny(fs.nodes.FileOf(fs.nodes.Get(in.NodeId)))
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		var found int64
		err := fs.use(ctx, in.Fh, func(h *handle) (err error) {
			seek := h.draft.SeekHole
			if whence == unix.SEEK_DATA {
				seek = h.draft.SeekData
			}
			// The kernel may have dirty pages where the draft has holes, and refused appends have no place yet.
			if mapped || h.keeps() {
				seek = func(offset int64) (int64, error) { return seekWithoutHoles(offset, whence, h.draft.Size()) }
			}
			if offset >= 0 {
				found, err = seek(offset)
			}
			if offset < 0 || err == io.EOF {
				err = syscall.ENXIO
			}
			return fs.edited(h.file, inodes.NoEdit, err)
		})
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
	from, to, length := int64(in.OffIn), int64(in.OffOut), int64(min(in.Len, math.MaxInt32&^(maxRequest-1)))
	switch {
	case source == nil || target == nil:
		return 0, fuse.EBADF
	case min(length, fs.nodes.Info(source.node).Size-from) < minClone || inodes.SnapshotOf(fs.nodes.Info(source.node).Path) != "":
		return 0, fuse.Status(syscall.EOPNOTSUPP)
	}
	first, second := source.file, target.file
	if first.node.ID > second.node.ID {
		first, second = second, first
	}
	status := fs.serve(&in.InHeader, func(ctx context.Context) error {
		var copied int64
		err := fs.inTurn(ctx, first, func() (err error) {
			if second != first {
				if err := second.take(fs.ctx); err != nil {
					return err
				}
				defer second.give()
			}
			copied, err = fs.clone(ctx, source, target, from, to, length)
			return err
		})
		if err == nil {
			written = uint32(copied)
		}
		return err
	})
	return written, status
}

func (fs *fileSystem) clone(ctx context.Context, source, target *handle, from, to, length int64) (int64, error) {
	if err := cmp.Or(source.check(), target.check()); err != nil {
		return 0, err
	}
	for _, f := range []*file{source.file, target.file} {
		if err := fs.commit(f); err != nil {
			return 0, err
		}
	}
	if err := ctx.Err(); err != nil { // the caller was told that it has failed
		return 0, err
	}
	target.noteSave()
	target.refills.reset()
	copied, err := target.draft.Clone(source.draft, from, to, length)
	if target.draft.Err() == nil && (errors.Is(err, client.ErrInvalid) || errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrTooLarge)) {
		err = syscall.EOPNOTSUPP
	}
	fs.nodes.Rewritten(target.node)
	return copied, fs.edited(target.file, inodes.NoEdit, err)
}

// dropPages has the kernel forget the pages and the size of a node, if they are outdated. The caller
// has no turn, and the kernel holds no page for its request.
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
