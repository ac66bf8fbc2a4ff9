//go:build linux

package openfile

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/clientcore/waiting"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// Write is bytes for a file.
type Write struct {
	Data        []byte
	Offset      int64
	Appends     bool // wherever the end of the file is at the commit
	Synchronous bool // it is committed before it returns, or has no effect
	Mapped      bool // it is a page that a program has changed through a mapping
	// Forced has the write buffer take it also while the cluster refuses the file: its failure would cost mapped pages.
	Forced bool
	Since  time.Time // of a mapped page: when the kernel was last known to have no changed one
}

// growth returns how many bytes the write adds to a file of some size.
func (w *Write) growth(size int64) int64 {
	if w.Appends {
		return int64(len(w.Data))
	}
	return int64(len(w.Data)) - max(0, size-w.Offset)
}

// Admit makes every check that can reject a write, except for space in the local spool. The caller then calls
// File.Write without releasing the lock in between.
func (f *File[F]) Admit(h *Handle, w *Write) error {
	if err := f.Usable(h); err != nil {
		return err
	}
	if w.Forced {
		return nil
	}
	if f.State() == Held && f.reusesTruncated(h, w.growth(f.writeBuffer.Size()), f.cause) {
		return nil
	}
	// A write buffer holds either appends or other changes, so a switch between them commits first. A held file takes
	// a write only if its commit now succeeds.
	if state := f.State(); state == Held || state == Dirty && w.Appends != f.appends {
		if err := f.Commit(); err != nil {
			return err
		}
	}
	return f.checkSpaceOf(h, w.growth(f.writeBuffer.Size()))
}

// Write returns how many bytes the file has taken, also with an error. Only a synchronous write looks at ctx.
func (f *File[F]) Write(ctx context.Context, h *Handle, w *Write) (n int, err error) {
	what, put := inodes.Wrote, func() (int, error) { return f.writeBuffer.WriteAt(w.Data, w.Offset) }
	if w.Appends {
		what, put = inodes.Appended, func() (int, error) { return f.writeBuffer.Append(w.Data) }
	}
	f.everEdited = f.everEdited || !w.Appends
	if w.Synchronous && !w.Forced {
		if lost := f.m.Losses.Take(f.inode()); lost != nil { // else the fsync that follows would fail a write that is stored
			return 0, lost
		}
		err = f.storeNow(ctx, h, what, func() (err error) {
			_, err = put()
			return err
		})
		if err != nil {
			return 0, err
		}
		return len(w.Data), nil
	}
	n, err = put()
	// The spool, the local disk space for changes, is full. A commit frees it, so a mapped page gets a second try.
	if w.Mapped && errors.Is(err, client.ErrNoSpace) && f.record(inodes.NoEdit, nil) == nil && f.Commit() == nil {
		n, err = put()
	}
	if n == 0 {
		return 0, f.record(inodes.NoEdit, err)
	}
	f.recordWrite(h)
	f.appends = w.Appends
	f.mapped = f.mapped || w.Mapped
	f.everMapped = f.everMapped || w.Mapped
	if err = f.record(what, err); w.Mapped && f.State() != Lost {
		f.backdate(w.Since)
	}
	return n, err
}

// storeNow makes a change and commits it by itself, after all earlier ones. If that fails, the write buffer has nothing
// of it. It waits through no outage, because it would take effect after its caller was told of a failure.
func (f *File[F]) storeNow(ctx context.Context, h *Handle, what inodes.Edit, change func() error) error {
	if err := f.Sync(h); err != nil {
		return err
	}
	f.recordSave(h)
	request := func() error {
		defer f.describe(inodes.NoEdit)
		if err := cmp.Or(change(), ctx.Err()); err != nil || !f.writeBuffer.Changed() {
			f.writeBuffer.Discard()
			return err
		}
		f.describe(what)
		return f.store((*writebuffer.Buffer).MergeOrDiscard)
	}
	err := f.send(ctx, request)
	if errors.Is(err, client.ErrNotFound) && !waiting.IsRejection(err) { // its upload has expired during a stall
		err = f.send(ctx, request)
	}
	f.made = false
	if err = f.record(inodes.NoEdit, err); err != nil {
		f.m.Nodes.Rewritten(f.Node) // it may have been read meanwhile
	}
	return err
}

// Allocate is fallocate(2). With grows it extends the file to the end of the range, and with punches it makes a hole
// of the range. A hole is committed at once or not at all: a later commit would erase what others have written
// meanwhile.
func (f *File[F]) Allocate(ctx context.Context, h *Handle, offset, length int64, grows, punches bool) error {
	if err := f.Usable(h); err != nil {
		return err
	}
	growth := offset + length - f.writeBuffer.Size()
	grows = grows && growth > 0
	if !grows && !punches {
		return nil
	}
	if f.State() == Held || f.State() == Dirty && f.appends { // commit first, as in Admit
		if err := f.Commit(); err != nil {
			return err
		}
	}
	grow := func() error { return nil }
	if grows {
		if err := f.checkSpace(growth); err != nil {
			return err
		}
		grow = func() error { return f.writeBuffer.Grow(offset + length) }
	}
	if punches {
		return f.storeNow(ctx, h, inodes.Wrote, func() error { return cmp.Or(f.writeBuffer.Punch(offset, length), grow()) })
	}
	if err := grow(); err != nil {
		return f.record(inodes.NoEdit, err)
	}
	f.recordWrite(h)
	f.appends = false
	return f.record(inodes.Wrote, nil)
}

// Truncate sets the size, through a handle or for truncate(2) with nil. It takes effect now or never, as a hole does.
// A held file can still shrink, which gives up its changes behind that size.
func (f *File[F]) Truncate(ctx context.Context, h *Handle, size int64) error {
	if h == nil {
		f.writeBuffer.BeginSave()
	} else {
		if err := f.Check(h); err != nil {
			return err
		}
		h.saving.Store(true)
		h.truncatedFrom = max(h.truncatedFrom, f.writeBuffer.Size())
	}
	if size == 0 {
		_ = f.m.Losses.Take(f.inode()) // what was lost earlier is not wanted any more
	}
	if err := f.Commit(); err != nil && f.State() != Held {
		return err
	}
	attributes, err := client.NewAttributes(map[string]string{dfs.AttrMTime: dfs.FormatTime(time.Now())})
	if err == nil {
		err = f.send(ctx, func() error { return f.writeBuffer.Resize(size, clientcore.Of(f.m.Client).Pack(attributes)) })
	}
	if err != nil {
		return f.record(inodes.NoEdit, err)
	}
	f.unfinished, f.Shown = true, size
	if err := f.record(inodes.Wrote, nil); err != nil {
		return err
	}
	if f.State() == Held {
		f.hurry() // it may fit now
	}
	if h != nil {
		return nil
	}
	if err := f.Commit(); err != nil && f.State() != Held { // what is still refused are the writes of others
		return err
	}
	return f.finishSave() // no close follows
}

// ErrCannotClone says that a range has to be copied.
var ErrCannotClone = errors.New("the range cannot be cloned")

// Clone has a file share a range of another, or of itself, and returns how many bytes that were. The caller holds the
// locks of both files.
func (f *File[F]) Clone(ctx context.Context, h *Handle, to int64, source *File[F], through *Handle, from, length int64) (copied int64, err error) {
	if err := cmp.Or(source.Check(through), f.Check(h)); err != nil {
		return 0, err
	}
	for _, file := range []*File[F]{source, f} {
		if err := file.Commit(); err != nil {
			return 0, err
		}
	}
	f.recordSave(h)
	err = f.send(ctx, func() (err error) {
		copied, err = f.writeBuffer.Clone(source.writeBuffer, from, to, length)
		return err
	})
	if errors.Is(err, client.ErrInvalid) || errors.Is(err, client.ErrConflict) || errors.Is(err, client.ErrTooLarge) {
		err = ErrCannotClone // the caller can still copy the bytes
	}
	f.m.Nodes.Rewritten(f.Node)
	return copied, f.record(inodes.NoEdit, err)
}
