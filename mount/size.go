//go:build linux

package mount

import (
	"context"
	"io"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// truncate sets the size of a file, whose turn the caller has. It takes effect now or never: later it would
// erase what other machines have written meanwhile.
func (fs *fileSystem) truncate(ctx context.Context, f *file, size int64) error {
	f.refills.reset() // the kernel drops the pages itself
	if size == 0 {
		_ = fs.takeLoss(f.node) // what was lost earlier is not wanted any more
	}
	if err := fs.commit(f); err != nil && !f.keeps() { // a draft that is kept can still shrink
		return err
	}
	if err := ctx.Err(); err != nil { // the caller was told that it has failed
		return err
	}
	attributes, err := client.NewAttributes(map[string]string{dfs.AttrMTime: dfs.FormatTime(time.Now())})
	if err != nil {
		return err
	}
	if err = f.draft.Resize(size, attributes); err == nil {
		f.unfinished = true
		f.kernelSize = size
		f.refusal.hurry()
	}
	return fs.edited(f, inodes.Wrote, err)
}

// truncateOpen is ftruncate(2), or the O_TRUNC of an open.
func (fs *fileSystem) truncateOpen(ctx context.Context, h *handle, size int64) error {
	if err := h.check(); err != nil {
		return err
	}
	h.saving.Store(true)
	return fs.truncate(ctx, h.file, size)
}

// resize is truncate(2), which has no close that would commit.
func (fs *fileSystem) resize(ctx context.Context, f *file, t try, size int64) error {
	opened, err := fs.current(ctx, f.node)
	if err == syscall.ESTALE && !t.first { // a directory above it may have been moved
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
	f.draft.BeginSave()
	if err := fs.truncate(ctx, f, size); err != nil {
		return err
	}
	if err := fs.commit(f); err != nil && !f.keeps() { // what is still refused are the writes of others
		return err
	}
	return fs.finishSave(f)
}

// tellSize has the kernel ask for the size of a file that was just opened. A mapping never asks, and
// the kernel ignores a response that an invalidation overtakes. So the size is also raised at once,
// in the only way there is: by caching a last byte, which is dropped again. That needs a file which
// nobody else has open: with the caller's turn, no request can then see that byte or hold its page.
func (fs *fileSystem) tellSize(f *file) {
	id, last := f.node.ID, f.draft.Size()-1
	if f.opens == 1 && last >= 0 && fs.invalidate(f, pagesOf(last, 1)) { // a pipe may still hold the old page
		_ = fs.kernel.InodeNotifyStoreCache(id, last, []byte{0}) // else the size comes with the attributes
		fs.invalidate(f, pagesOf(last, 1))
	}
	fs.dropAttributes(id)
}

// sizeUntold tells whether the kernel may take a file for shorter than it is. The caller has the turn.
func (f *file) sizeUntold() bool { return f.draft != nil && f.draft.Size() > f.kernelSize }

// raiseSize is tellSize for a file that others have open: copy_file_range, sendfile and mappings stop at the size
// that the kernel knows. The cached byte can be seen, so it must be the real one. The caller has no turn.
func (fs *fileSystem) raiseSize(ctx context.Context, h *handle, thread uint32) error {
	if fs.mayBeMapped(h.file, thread) { // the byte could overwrite a store
		return nil
	}
	var size int64
	last := make([]byte, 1)
	err := fs.inTurn(ctx, h.file, func() error {
		if err := h.check(); err != nil {
			return err
		}
		size = h.draft.Size()
		_, err := h.draft.ReadAt(last, max(0, size-1))
		return fs.edited(h.file, inodes.NoEdit, err)
	})
	if err == io.EOF { // it has shrunk again
		return nil
	}
	if err != nil {
		return err
	}
	fs.dropPages(h.node) // the old last page ends with zeros
	if !fs.kernel.InodeNotifyStoreCache(h.node.ID, max(0, size-1), last).Ok() {
		return syscall.EIO
	}
	fs.invalidate(h.file, pagesOf(max(0, size-1), 1))
	return fs.inTurn(ctx, h.file, func() error {
		h.kernelSize = size
		return nil
	})
}
