//go:build linux

package openfile

import (
	"cmp"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore/writebuffer"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// Handle is a file that a program has opened. The exported fields never change. The file's lock guards the fields
// from closeCommits on.
type Handle struct {
	Opener   uint32 // the thread
	Writable bool
	Mappable bool // it allows a shared mapping that can be written
	Direct   bool // the kernel caches nothing of it

	reader atomic.Pointer[writebuffer.Reader] // nil unless Check passes
	saving atomic.Bool                        // it has made or changed the file

	closeCommits  uint64    // its close commits until File.commits has reached this
	closed        time.Time // when a descriptor of it was last closed
	released      bool
	refused       refusedGrowth // its last write that exceeded a quota; see checkSpaceOf
	truncatedFrom int64         // the largest size that the file had before a truncation through it; see reusesTruncated
}

// Reader returns a reader that works without the file's lock, or nil if the handle cannot be used.
func (h *Handle) Reader() *writebuffer.Reader { return h.reader.Load() }

func (h *Handle) closeReader() {
	if old := h.reader.Swap(nil); old != nil {
		old.Close()
	}
}

// handleSet holds the handles of a file. It needs no lock.
type handleSet struct {
	mu   sync.Mutex
	list []*Handle // its elements are never overwritten
}

func (s *handleSet) add(h *Handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, h)
}

func (s *handleSet) remove(h *Handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(slices.Clone(s.list), func(other *Handle) bool { return other == h })
}

// Handles returns the open handles. The caller need not hold the lock.
func (f *File[F]) Handles() []*Handle {
	f.handles.mu.Lock()
	defer f.handles.mu.Unlock()
	return f.handles.list
}

// AnyHandle tells whether an open handle matches. The caller need not hold the lock.
func (f *File[F]) AnyHandle(match func(*Handle) bool) bool {
	return slices.ContainsFunc(f.Handles(), match)
}

// Add takes a new handle. It follows Enter, and the Release of the handle takes the place of Leave.
func (f *File[F]) Add(h *Handle) {
	if h.Writable {
		f.writeBuffer.BeginSave()
	}
	if f.State() != Lost {
		h.reader.Store(f.writeBuffer.NewReader())
	}
	f.handles.add(h)
}

// Made notes that the open of a handle has made the file, and whether that is still empty.
func (f *File[F]) Made(h *Handle, empty bool) {
	f.made = empty
	f.recordSave(h)
	if f.m.Writeback { // its name may be queued
		f.recordWrite(h)
	}
}

// recordSave comes before each change through a handle, and recordWrite before one that is buffered.
func (f *File[F]) recordSave(h *Handle) {
	h.saving.Store(true)
	f.unfinished = true
}

func (f *File[F]) recordWrite(h *Handle) {
	f.recordSave(h)
	h.closeCommits = f.commits + 1 // the next commit stores this write
}

// Check returns why a handle cannot be used, or nil.
func (f *File[F]) Check(h *Handle) error {
	if h.released { // while an interrupted request was waiting
		return syscall.EBADF
	}
	return f.Err()
}

// Usable is Check and Ready.
func (f *File[F]) Usable(h *Handle) error {
	if err := f.Check(h); err != nil {
		return err
	}
	return f.Ready()
}

// closeCommits tells whether closing a handle must commit: a write through it is not committed yet, or mapped pages
// are not. The kernel writes mapped pages through any mappable handle.
func (f *File[F]) closeCommits(h *Handle) bool {
	return f.commits < h.closeCommits || h.Mappable && f.mapped
}

// Idle tells whether a close is known to have nothing to commit or unlock. It needs no lock, and does not wait.
// Mapped says that pages of a mapping may be on their way.
func (f *File[F]) Idle(h *Handle, mapped bool) bool {
	if !f.TryTake() {
		// The lock is taken, so estimate without it. A background commit (CloseLater) already has all writes so far.
		mayCommit := h.saving.Load() && f.late.Load() == nil || h.Mappable && mapped
		return !mayCommit && !f.Locked()
	}
	defer f.Give()
	return !f.closeCommits(h) && len(f.holders) == 0
}

// Flush is for each close of a descriptor, by a process that loses its locks with it. It leaves the
// changes of others alone: that a reader closes does not make them complete.
func (f *File[F]) Flush(h *Handle, closer Holder) (err error) {
	if f.closeCommits(h) {
		err = f.Sync(h)
	}
	unlocked := f.unlockAll(func(holder Holder, _ *Handle) bool { return holder == closer })
	h.closed = time.Now()
	return cmp.Or(err, unlocked)
}

// Release ends a handle. What is left to commit was written through a mapping after the close, or was refused.
func (f *File[F]) Release(h *Handle) {
	f.handles.remove(h)
	h.released = true
	h.closeReader()
	f.users--
	f.giveUpIfDeleted()
	last := len(f.Handles()) == 0
	var committed error
	if f.closeCommits(h) || last {
		committed = f.CommitIfOpen()
	}
	unlocked := f.unlockAll(func(_ Holder, through *Handle) bool { return through == h || last })
	if err := errors.Join(committed, unlocked, f.finishSave()); err != nil {
		f.m.Log.Warn("a file was closed with an error", "path", f.path(), "error", err)
	}
	f.closeIfUnused()
}

var errDeleted = dfs.Errorf(dfs.Conflict, "another client has deleted the file while this mount could not store its changes")

// saveIfDeleted handles a late commit (doc.go, rule 4) that failed because another client deleted the file while it
// is still open here. That client has missed the changes, so they are saved locally and reported as lost. It then
// returns true, and the caller commits again: the handles go on, so the deleted file must get the changes too.
func (f *File[F]) saveIfDeleted(failure error) bool {
	if !errors.Is(failure, client.ErrConflict) || f.removed || f.users == 0 || f.State() == Lost || f.late.Load() != nil {
		return false
	}
	if info, err := f.m.requests().Stat(f.m.persistent(), f.m.Nodes.LocationOf(f.Node).Ref); err != nil || !info.Deleted {
		return false // the file is lost with that failure
	}
	f.saveChanges(errDeleted)
	f.m.Losses.record(errDeleted, false, f.inode())
	f.removed, f.deletedAt = true, time.Now() // older mapped pages may follow
	return true
}

// Removed notes that this mount has taken a name from the file. No handle is disturbed.
func (f *File[F]) Removed() {
	if f.State() == Closed {
		return
	}
	f.removed = f.m.Nodes.Info(f.Node).Deleted // else it has another
	f.giveUpIfDeleted()
	f.closeIfUnused()
}

// endsWithItsHandles tells whether the last close gives up the changes. Then they are no concern of an unmount,
// which can overtake the release of that close, or make the kernel drop it.
func (f *File[F]) endsWithItsHandles() bool { return f.removed && f.m.Nodes.Info(f.Node).Deleted }

// giveUpIfDeleted ends the changes of a held file that nobody can reach any more. Another client that has deleted
// the file meanwhile has missed them, so that is a loss.
func (f *File[F]) giveUpIfDeleted() {
	if f.State() != Held || f.users > 0 || !f.m.Nodes.Info(f.Node).Deleted {
		return
	}
	if !f.removed {
		_ = f.Lose(errDeleted) // it is recorded
		return
	}
	// This mount has deleted the file itself, so nobody wants the changes.
	f.writeBuffer.Discard()
	f.m.Nodes.EndCommit(f.Node, f.writeBufferState())
	f.m.Nodes.Rewritten(f.Node)
	f.m.Discarded(f.Node.ID)
	f.unfinished = false
	_ = f.record(inodes.NoEdit, nil) // the write buffer has not failed
}
