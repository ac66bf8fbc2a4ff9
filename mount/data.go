//go:build linux

package mount

import (
	"errors"
	"io"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// use does something with an open file, while nobody else does.
func (fs *fileSystem) use(id uint64, do func(*handle) error) fuse.Status {
	h, status := fs.seize(id, do)
	if h != nil {
		h.node.using.Unlock()
	}
	return status
}

// seize is use that leaves node.using to the caller, unless there is no such handle.
func (fs *fileSystem) seize(id uint64, do func(*handle) error) (h *handle, _ fuse.Status) {
	if fs.locked(func() { h = fs.handles[id] }); h == nil {
		return nil, fuse.EBADF
	}
	h.node.using.Lock()
	err := do(h)
	if missing(err) { // not the name, but the content or the upload
		err = dfs.Errorf(dfs.Conflict, "%w", err)
	}
	return h, fs.status(err)
}

// draftOf returns that of an open node, told where the file is now. The caller holds n.using, as
// for all that take a node here.
func (fs *fileSystem) draftOf(n *node) *client.Draft {
	_ = n.draft.Moved(fs.entry(n).Path) // a path that has grown too long: the pin finds the file
	return n.draft
}

// Read implements fuse.RawFileSystem.
func (fs *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, buffer []byte) (fuse.ReadResult, fuse.Status) {
	buffer = buffer[:min(len(buffer), int(in.Size))]
	var lent []byte
	h, status := fs.seize(in.Fh, func(h *handle) (err error) {
		draft := fs.draftOf(h.node)
		if lent, err = draft.Lend(int64(in.Offset), len(buffer)); err != nil || lent != nil {
			return err
		}
		n, err := draft.ReadAt(buffer, int64(in.Offset))
		if buffer = buffer[:n]; err == io.EOF {
			return nil
		}
		return err
	})
	if status.Ok() && lent != nil {
		return loan{lent, h.node}, status
	}
	if h != nil {
		h.node.using.Unlock()
	}
	return fuse.ReadResultData(buffer), status
}

// loan is bytes of a draft on their way to the kernel, which spares a quarter of the time of a long
// read. It holds node.using until they are there. Without Slices, go-fuse would call Done before.
type loan struct {
	data []byte
	node *node
}

func (l loan) Bytes([]byte) ([]byte, fuse.Status) { return l.data, fuse.OK }
func (l loan) Slices() ([][]byte, fuse.Status)    { return [][]byte{l.data}, fuse.OK }
func (l loan) Size() int                          { return len(l.data) }
func (l loan) Done()                              { l.node.using.Unlock() }

// Write implements fuse.RawFileSystem. For O_APPEND the kernel has chosen the offset.
func (fs *fileSystem) Write(_ <-chan struct{}, in *fuse.WriteIn, data []byte) (written uint32, status fuse.Status) {
	status = fs.use(in.Fh, func(h *handle) error {
		h.wrote, h.emptied = true, false
		n, err := fs.draftOf(h.node).WriteAt(data, int64(in.Offset))
		written = uint32(n)
		return fs.edited(h.node, err)
	})
	return written, status
}

// Fallocate implements fuse.RawFileSystem. It lengthens a file, and reserves nothing.
func (fs *fileSystem) Fallocate(_ <-chan struct{}, in *fuse.FallocateIn) fuse.Status {
	if in.Mode&^unix.FALLOC_FL_KEEP_SIZE != 0 {
		return fuse.Status(syscall.EOPNOTSUPP)
	}
	return fs.use(in.Fh, func(h *handle) error {
		end := int64(in.Offset + in.Length)
		if in.Mode != 0 || end <= h.node.draft.Size() {
			return nil
		}
		h.wrote, h.emptied = true, false
		return fs.truncate(h.node, end)
	})
}

func (fs *fileSystem) truncate(n *node, size int64) error {
	err := fs.draftOf(n).Truncate(size)
	if err == nil && !n.draft.Changed() { // "> stamp" counts on a new time
		return fs.setAttributes(n, map[string]string{dfs.AttrMTime: dfs.FormatTime(time.Now())})
	}
	return fs.edited(n, err)
}

// edited notes the outcome of a change of the draft. One that has lost its changes is left to those
// who have it open.
func (fs *fileSystem) edited(n *node, err error) error {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if err == nil {
		n.entry.Size, n.entry.MTime, n.dirty = n.draft.Size(), time.Now(), true
	} else if n.draft.Err() != nil {
		n.lost = true
		n.detach()
	}
	return err
}

// Flush implements fuse.RawFileSystem. The kernel sends it for each close of a descriptor.
func (fs *fileSystem) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	return fs.use(in.Fh, func(h *handle) error {
		// For "> file" a shell opens, duplicates and closes. Others need not see the file empty
		// meanwhile, when it is certain that another close will follow.
		if h.emptied && h.node.draft.Changed() {
			if inode := inodeOf(fs.entry(h.node)); fs.mounted.heldBy(in.Pid, inode) || fs.mounted.heldBy(h.opener, inode) {
				return nil
			}
		}
		return fs.flush(h)
	})
}

// flush leaves the changes of others alone: that a reader closes does not make them complete.
func (fs *fileSystem) flush(h *handle) error {
	if !h.wrote {
		return nil
	}
	err := fs.commit(h.node)
	h.wrote, h.emptied = err != nil, false
	return err
}

// Fsync implements fuse.RawFileSystem.
func (fs *fileSystem) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return fs.use(in.Fh, func(h *handle) error {
		h.wrote = true
		return fs.flush(h)
	})
}

// commit makes the changes of a node the next version of its file.
func (fs *fileSystem) commit(n *node) error {
	var mtime time.Time
	var due bool
	fs.locked(func() {
		mtime, due = n.entry.MTime, n.dirty && !n.deleted
		n.committing = due
	})
	if !due {
		return n.draft.Err()
	}
	// The time is that of the last write, as programs have seen it, not that of the commit.
	attributes, err := client.NewAttributes(map[string]string{dfs.AttrMTime: dfs.FormatTime(mtime)})
	if err == nil {
		err = fs.draftOf(n).Commit(attributes)
	}
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if n.committing = false; err != nil {
		n.lost = true
		n.detach()
		return err
	}
	n.entry.Version, n.dirty = n.draft.Version(), false
	n.touch()
	return nil
}

// resize is truncate(2), which has no close that would commit.
func (fs *fileSystem) resize(n *node, size int64) error {
	file, err := fs.current(n)
	if err == nil {
		err = fs.enter(n, file)
	}
	if err != nil {
		return err
	}
	defer fs.exit(n)
	if err := fs.truncate(n, size); err != nil {
		return err
	}
	return fs.commit(n)
}

// pin keeps the file of an open node, if that can be done. Without a pin it is only lost sooner
// when it is moved or deleted, so the only error is that the cluster does not answer.
func (fs *fileSystem) pin(n *node) error {
	var session client.Lease
	if fs.locked(func() { session = fs.session }); n.draft == nil || session.Token == 0 {
		return nil
	}
	err := fs.at(n, "", func(string) error { return fs.draftOf(n).Pin(session) })
	if err != nil && !unanswered(err) {
		if !errors.Is(err, syscall.ESTALE) {
			fs.log.Debug("an open file is not pinned", "error", err)
		}
		return nil
	}
	return err
}
