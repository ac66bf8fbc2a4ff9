//go:build linux

package mount

import (
	"context"
	"io"
	"syscall"

	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/mount/internal/openfile"
)

// truncate is File.Truncate, after which the kernel drops the pages itself.
func (f *file) truncate(ctx context.Context, through *openfile.Handle, size int64) error {
	f.refills.reset() // see refills.go
	return f.Truncate(ctx, through, size)
}

// truncateAtOpen is O_TRUNC. Unlike during ftruncate, the kernel goes on writing back mapped pages until it has the
// response. So those that are changed already come first, and later ones find the file empty. The caller must not
// hold the file's lock.
func (h *handle) truncateAtOpen(ctx context.Context, fs *fileSystem) error {
	if len(h.Handles()) > 1 { // a mapping keeps its handle
		if err := fs.collectMapped(ctx, h.Node); err != nil {
			return err
		}
	}
	return h.WithLock(ctx, func() error {
		err := h.truncate(ctx, h.Handle, 0)
		h.openedEmpty = h.openedEmpty || err == nil
		return err
	})
}

// resize is truncate(2), which has no close that would commit.
func (fs *fileSystem) resize(ctx context.Context, f *file, t try, size int64) error {
	opened, err := fs.current(ctx, f.Node)
	if err == syscall.ESTALE && !t.first { // a directory above it may have been moved
		if err = fs.restat(ctx, f.Node); err == nil {
			opened, err = fs.current(ctx, f.Node)
		}
	}
	if err == nil {
		err = f.Enter(ctx, opened)
	}
	if err != nil {
		return err
	}
	defer f.Leave()
	return f.truncate(ctx, nil, size)
}

// tellSize updates the kernel's size of a file that was just opened. Invalidating the attributes is not enough: a
// mapping never asks for them, and the kernel ignores a response that an invalidation overtakes. The only way to
// raise the size at once is to store a dummy last byte in the page cache, and drop it again. That is done only if
// nobody else has the file open. The caller holds the file's lock, so no request can then see that byte or hold its
// page.
func (fs *fileSystem) tellSize(f *file) {
	id, last := f.Node.ID, f.Size()-1
	if f.HasOneUser() && last >= 0 && fs.invalidate(f, pagesOf(last, 1)) { // a pipe may still hold the old page
		_ = fs.kernel.InodeNotifyStoreCache(id, last, []byte{0}) // else the size comes with the attributes
		fs.invalidate(f, pagesOf(last, 1))
	}
	fs.dropAttributes(id)
}

// sizeUntold tells whether the kernel may take a file for shorter than it is. The caller holds the file's lock.
func (f *file) sizeUntold() bool { return f.Size() > f.Shown }

// raiseSize is tellSize for a file that others have open: copy_file_range, sendfile and mappings stop at the size
// that the kernel knows. The cached byte can be seen, so it must be the real one. The caller must not hold the
// file's lock.
func (fs *fileSystem) raiseSize(ctx context.Context, h *handle, thread uint32) error {
	if fs.mayBeMapped(h.file, thread) { // the byte could overwrite a store
		return nil
	}
	var size int64
	last := make([]byte, 1)
	err := h.WithLock(ctx, func() error {
		return h.Read(h.Handle, func(writeBuffer *writebuffer.Buffer) error {
			size = writeBuffer.Size()
			_, err := writeBuffer.ReadAt(last, max(0, size-1))
			return err
		})
	})
	if err == io.EOF { // it has shrunk again
		return nil
	}
	if err != nil {
		return err
	}
	fs.dropPages(h.Node) // the old last page ends with zeros
	if !fs.kernel.InodeNotifyStoreCache(h.Node.ID, max(0, size-1), last).Ok() {
		return syscall.EIO
	}
	fs.invalidate(h.file, pagesOf(max(0, size-1), 1))
	return h.WithLock(ctx, func() error {
		h.Shown = size // the size that the kernel is known to have
		return nil
	})
}
