//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// buffers hold the bytes of reads and writes, which may outlast their requests.
var buffers = sync.Pool{New: func() any { return new([maxRequest]byte) }}

// use does something with an open file whose draft is ready, while nobody else does. As with seize,
// do must not use the memory of the request.
func (fs *fileSystem) use(ctx context.Context, id uint64, do func(*handle) error) error {
	h := fs.handles.get(id)
	if h == nil {
		return syscall.EBADF
	}
	return fs.inTurn(ctx, h.file, func() error {
		if err := fs.follow(h.file); err != nil {
			return err
		}
		return do(h)
	})
}

// Read implements fuse.RawFileSystem.
func (fs *fileSystem) Read(interrupted <-chan struct{}, in *fuse.ReadIn, _ []byte) (result fuse.ReadResult, _ fuse.Status) {
	h, offset, size := fs.handles.get(in.Fh), int64(in.Offset), min(int(in.Size), maxRequest)
	if h == nil {
		return nil, fuse.EBADF
	}
	status := fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		l := &loan{file: h.file}
		kept, err := fs.seize(ctx, h.file, func() error { return fs.read(l, offset, size) })
		if err == nil && len(l.data) > 0 {
			result = l
		} else if kept { // go-fuse does not call Done of an empty result
			result = fuse.ReadResultData(nil)
			l.Done()
		}
		return err
	})
	if !status.Ok() {
		// go-fuse replaces the status with that of a result. The kernel would take
		// the empty one for the end of the file.
		return nil, status
	}
	return result, fuse.OK
}

func (fs *fileSystem) read(l *loan, offset int64, size int) (err error) {
	f := l.file
	if err := fs.follow(f); err != nil {
		return err
	}
	fs.nodes.caching(f.node) // also a direct handle can be mapped
	if l.data, err = f.draft.Lend(offset, size); err == nil && l.data == nil {
		l.buffer = buffers.Get().(*[maxRequest]byte)
		if size, err = f.draft.ReadAt(l.buffer[:size], offset); err == io.EOF {
			err = nil
		}
		l.data = l.buffer[:size]
	}
	return fs.edited(f, noEdit, err)
}

// loan is bytes on their way to the kernel. If they are the draft's own, that spares a quarter of the
// time of a long read. It has the turn until they are there. Without Slices, go-fuse would call Done
// before.
type loan struct {
	data   []byte
	buffer *[maxRequest]byte // nil unless data lies in it
	file   *file
}

func (l *loan) Bytes([]byte) ([]byte, fuse.Status) { return l.data, fuse.OK }
func (l *loan) Slices() ([][]byte, fuse.Status)    { return [][]byte{l.data}, fuse.OK }
func (l *loan) Size() int                          { return len(l.data) }

func (l *loan) Done() {
	if l.file.give(); l.buffer != nil {
		buffers.Put(l.buffer)
	}
}

// Write implements fuse.RawFileSystem. Below level 6 the kernel has chosen the offset of an append.
func (fs *fileSystem) Write(interrupted <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if fs.writeQueued(in, data) {
		return uint32(len(data)), fuse.OK
	}
	offset, dropsSetID := int64(in.Offset), in.WriteFlags&fuse.WRITE_KILL_SUIDGID != 0
	mapped := in.WriteFlags&fuse.WRITE_CACHE != 0
	appends := fs.shared && in.Flags&syscall.O_APPEND != 0 && !mapped
	buffer := buffers.Get().(*[maxRequest]byte)
	data = buffer[:copy(buffer[:], data)]
	status := fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		err := fs.use(ctx, in.Fh, func(h *handle) (err error) {
			defer buffers.Put(buffer)
			if dropsSetID {
				if err := fs.dropSetID(fs.ctx, h.file); err != nil {
					return err
				}
			}
			if h.wrote, h.emptied, h.mapped = true, false, h.mapped || mapped; mapped || !h.direct {
				fs.nodes.caching(h.node)
			}
			if appends {
				_, err = h.draft.Append(data)
				return fs.edited(h.file, appended, err)
			}
			_, err = h.draft.WriteAt(data, offset)
			return fs.edited(h.file, wrote, err)
		})
		if err == errLeftRunning { // it counts as buffered: a second try would write it twice
			return nil
		}
		return err
	})
	// The kernel is about to move the end of the file over a page that lacks these bytes.
	if h := fs.handles.get(in.Fh); appends && status.Ok() && h.direct {
		fs.dropPages(h.node)
	}
	return uint32(len(data)), status
}

// Fallocate implements fuse.RawFileSystem. It reserves nothing.
func (fs *fileSystem) Fallocate(interrupted <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	const holes = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_ZERO_RANGE
	offset, length, mode := int64(in.Offset), int64(in.Length), in.Mode
	if mode&^(unix.FALLOC_FL_KEEP_SIZE|holes) != 0 || mode&holes != 0 && !fs.shared {
		return fuse.Status(syscall.EOPNOTSUPP)
	}
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		return fs.use(ctx, in.Fh, func(h *handle) (err error) {
			grows := mode&unix.FALLOC_FL_KEEP_SIZE == 0 && offset+length > h.draft.Size()
			if !grows && mode&holes == 0 {
				return nil
			}
			if h.wrote, h.emptied = true, false; mode&holes != 0 {
				err = h.draft.Punch(offset, length)
			}
			if grow := h.draft.Truncate; err == nil && grows {
				if fs.shared {
					grow = h.draft.Grow
				}
				err = grow(offset + length)
			}
			return fs.edited(h.file, wrote, err)
		})
	})
}

// Lseek implements fuse.RawFileSystem. The kernel asks only for data and holes.
func (fs *fileSystem) Lseek(interrupted <-chan struct{}, in *fuse.LseekIn, out *fuse.LseekOut) fuse.Status {
	if !fs.shared {
		return fuse.ENOSYS
	}
	offset, whence := int64(in.Offset), in.Whence
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		var found int64
		err := fs.use(ctx, in.Fh, func(h *handle) (err error) {
			seek := h.draft.SeekHole
			if whence == unix.SEEK_DATA {
				seek = h.draft.SeekData
			}
			if offset >= 0 {
				found, err = seek(offset)
			}
			if offset < 0 || err == io.EOF {
				err = syscall.ENXIO
			}
			return fs.edited(h.file, noEdit, err)
		})
		if err == nil {
			out.Offset = uint64(found)
		}
		return err
	})
}

// minClone is how many bytes are worth a clone, which costs up to three commits.
const minClone = 256 << 10

// CopyFileRange implements fuse.RawFileSystem. After EOPNOTSUPP the kernel copies the bytes itself.
func (fs *fileSystem) CopyFileRange(interrupted <-chan struct{}, in *fuse.CopyFileRangeIn) (written uint32, _ fuse.Status) {
	source, target := fs.handles.get(in.FhIn), fs.handles.get(in.FhOut)
	from, to, length := int64(in.OffIn), int64(in.OffOut), int64(min(in.Len, math.MaxInt32&^(maxRequest-1)))
	switch {
	case !fs.shared:
		return 0, fuse.ENOSYS
	case source == nil || target == nil:
		return 0, fuse.EBADF
	case min(length, fs.nodes.info(source.node).Size-from) < minClone || fs.nodes.queuedFile(in.NodeIdOut) != nil || snapshotOf(fs.nodes.info(source.node).Path) != "":
		return 0, fuse.Status(syscall.EOPNOTSUPP)
	}
	first, second := source.file, target.file
	if first.node.id > second.node.id {
		first, second = second, first
	}
	status := fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		var copied int64
		err := fs.inTurn(ctx, first, func() (err error) {
			if second != first {
				if err := second.take(fs.ctx); err != nil {
					return err
				}
				defer second.give()
			}
			copied, err = fs.clone(source.file, target, from, to, length)
			return err
		})
		if err == nil {
			written = uint32(copied)
		}
		return err
	})
	return written, status
}

func (fs *fileSystem) clone(source *file, target *handle, from, to, length int64) (int64, error) {
	if source.draft == nil || target.draft == nil { // closed after an interrupt
		return 0, syscall.EBADF
	}
	for _, f := range []*file{source, target.file} {
		if err := fs.commit(f); err != nil {
			return 0, err
		}
	}
	copied, err := target.draft.Clone(source.draft, from, to, length)
	if target.draft.Err() == nil && (errors.Is(err, client.ErrInvalid) || errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrTooLarge)) {
		err = syscall.EOPNOTSUPP
	}
	target.emptied = false
	fs.nodes.rewritten(target.node)
	return copied, fs.edited(target.file, noEdit, err)
}

// truncate is for who has the turn, as all that take a file here.
func (fs *fileSystem) truncate(f *file, size int64) error {
	if err := fs.follow(f); err != nil {
		return err
	}
	err := f.draft.Truncate(size)
	if err == nil && !f.draft.Changed() { // "> stamp" counts on a new time
		if err := fs.edited(f, noEdit, nil); err != nil {
			return err
		}
		return fs.setAttributes(fs.ctx, f, map[string]string{dfs.AttrMTime: dfs.FormatTime(time.Now())})
	}
	return fs.edited(f, wrote, err)
}

// Flush implements fuse.RawFileSystem. The kernel sends it for each close of a descriptor.
func (fs *fileSystem) Flush(interrupted <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	h, thread, closer := fs.handles.get(in.Fh), in.Pid, lockHolder{owner: in.LockOwner}
	if h == nil {
		return fuse.EBADF
	}
	if h.idle() || fs.ifQueued(in.NodeId, func(*file, *queued) bool { return true }) {
		return fuse.OK
	}
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		return fs.inTurn(ctx, h.file, func() (err error) {
			if !fs.closesAgain(h, thread) {
				err = fs.flush(h)
			}
			return cmp.Or(err, fs.unlockAll(h.file, func(holder lockHolder, _ *handle) bool { return holder == closer }))
		})
	})
}

// closesAgain recognizes a shell that opens, duplicates and closes for "> file". Others need not see
// the file empty meanwhile, when it is certain that another close will follow.
func (fs *fileSystem) closesAgain(h *handle, thread uint32) bool {
	if !h.emptied || !h.draft.Changed() {
		return false
	}
	inode := fs.attrIn(fs.nodes.view(h.node)).Ino
	return fs.mounted.heldBy(thread, inode) || fs.mounted.heldBy(h.opener, inode)
}

// flush leaves the changes of others alone: that a reader closes does not make them complete.
func (fs *fileSystem) flush(h *handle) error {
	if !h.commits() {
		return nil
	}
	err := fs.commit(h.file)
	h.wrote, h.emptied = err != nil, false
	return err
}

// Fsync implements fuse.RawFileSystem.
func (fs *fileSystem) Fsync(interrupted <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		return cmp.Or(fs.use(ctx, in.Fh, func(h *handle) error {
			h.wrote = true
			return fs.flush(h)
		}), fs.drainAll(ctx))
	})
}

// FsyncDir implements fuse.RawFileSystem. The kernel does not pass
// syncfs(2) on to FUSE, so an fsync of the root stands in for it.
func (fs *fileSystem) FsyncDir(interrupted <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return fs.serve(interrupted, &in.InHeader, func(ctx context.Context) error {
		err := fs.drainAll(ctx)
		if in.NodeId != rootID || !fs.shared {
			return err
		}
		for _, n := range fs.nodes.openNodes() {
			if _, dirty, _ := fs.nodes.ages(n); dirty > 0 {
				err = cmp.Or(err, fs.settle(ctx, n))
			}
		}
		return err
	})
}

// settle commits a node, which may be nil or closed. The caller does not have the turn.
func (fs *fileSystem) settle(ctx context.Context, n *node) error {
	if n == nil || !fs.nodes.isOpen(n) {
		return nil
	}
	f := fs.nodes.fileOf(n)
	return fs.inTurn(ctx, f, func() error {
		if f.draft == nil {
			return nil
		}
		return fs.commit(f)
	})
}

// commitMapped is for the end of the mount. When a mapping was its last user, the kernel sends the
// pages, and may drop the release that would commit them.
func (fs *fileSystem) commitMapped() (err error) {
	for _, n := range fs.nodes.openNodes() {
		f := fs.nodes.fileOf(n)
		if _, dirty, _ := fs.nodes.ages(n); dirty == 0 {
			continue
		}
		err = errors.Join(err, fs.inTurn(fs.ctx, f, func() error {
			if !f.mapped {
				return nil
			}
			return fs.commit(f)
		}))
	}
	return err
}

// commit makes the changes of a file durable and visible.
func (fs *fileSystem) commit(f *file) error {
	if err := fs.follow(f); err != nil {
		return err
	}
	set := fs.nodes.beginCommit(f.node)
	if set == nil {
		return nil
	}
	attributes, err := client.NewAttributes(set)
	switch {
	case err != nil:
	case f.draft.Changed():
		err = f.draft.Merge(attributes)
	default: // the draft has committed its content by itself
		_, err = fs.cluster.setAttributes(fs.ctx, fs.nodes.placeOf(f.node), attributes, nil)
	}
	if f.made, f.mapped = false, false; err != nil {
		return fs.fail(f, err)
	}
	fs.nodes.endCommit(f.node, fs.stateOf(f))
	return nil
}

// resize is truncate(2), which has no close that would commit.
func (fs *fileSystem) resize(ctx context.Context, f *file, size int64) error {
	opened, err := fs.current(ctx, f.node)
	if err == syscall.ESTALE && fs.shared { // a directory above it may have been moved
		if err = fs.restat(ctx, f.node); err == nil {
			opened, err = fs.current(ctx, f.node)
		}
	}
	if err == nil {
		err = fs.enter(ctx, f, opened)
	}
	if err != nil {
		return err
	}
	defer fs.exit(f)
	if err := fs.truncate(f, size); err != nil {
		return err
	}
	return fs.commit(f)
}

// dropPages has the kernel forget the pages and the size of a node, if they are outdated. The caller
// has no turn, and the kernel holds no page for its request.
func (fs *fileSystem) dropPages(n *node) { fs.dropPagesOf(n, fs.nodes.view(n)) }

func (fs *fileSystem) dropPagesOf(n *node, v view) {
	if v.outdated != 0 {
		fs.nodes.droppingPages(n)
		_ = fs.kernel.InodeNotify(n.id, 0, 0) // it fails for a node that the kernel has forgotten
		fs.nodes.pagesDropped(n, v.outdated)
	}
}

// dropAttributes has the kernel ask for the attributes of a node again. It never waits.
func (fs *fileSystem) dropAttributes(id uint64) { _ = fs.kernel.InodeNotify(id, -1, 0) }
