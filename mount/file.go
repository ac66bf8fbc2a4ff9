//go:build linux

package mount

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/draftread"
	"github.com/dfs-go/dfs-go/internal/outage"
	"github.com/dfs-go/dfs-go/mount/internal/delegation"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// The types of the node table, with this package's open files.
type (
	node  = inodes.Node[file]
	name  = inodes.Name[file]
	place = inodes.Place
)

// file is what a node has while it is used. One goroutine at a time has its turn, also during
// requests to the cluster, and waiters get it in the order of their arrival. The turn guards all fields
// from draft on, and those of the handles that change.
type file struct {
	node       *node
	turn       chan struct{}
	tending    atomic.Bool                          // a background task is at it
	everMapped atomic.Bool                          // the kernel has written back a mapped page since it was opened
	inherited  atomic.Bool                          // a process has filled pages through a mappable handle that another has opened
	collected  atomic.Bool                          // its pages were dropped since then, to have them written back
	fence      atomic.Uint64                        // the session of its locks; 0 without any. It changes only in a turn
	late       atomic.Pointer[delegation.LateClose] // that has the turn; may be nil
	overdue    atomic.Pointer[pendingWrite]         // the last whose caller has not waited for the draft; may be nil
	handles    handleSet
	refills    refills
	backlog    backlog
	refusal    refusal

	draft      *client.Draft // nil unless it is open
	described  client.Inode  // by the response to the last commit; may be zero
	opens      int
	made       bool  // by the open that it has now, and nothing was committed since
	mapped     bool  // a write through a mapping is not committed
	unfinished bool  // it was made or changed since its last save was finished
	kernelSize int64 // the kernel takes it to be at least this long
	failure    error // why no handle can use it any more

	splitAt time.Time // of the last append, if that may be the first part of a write; else zero

	holders          map[lockHolder]*holding // that may have locks
	lockedIn         uint64                  // its directory when the first of those came
	lossesBeforeLock int                     // losses.queuedIn of that directory then
}

func newFile(n *node) *file { return &file{node: n, turn: make(chan struct{}, 1)} }

// handle is a file that a program has opened.
type handle struct {
	*file
	opener   uint32 // the thread
	writable bool
	mappable bool // it allows a shared mapping that can be written
	direct   bool // the kernel caches nothing of it

	reader   atomic.Pointer[draftread.Reader] // nil unless check passes; see read.go
	saving   atomic.Bool                      // it has made or changed the file
	wrote    bool                             // something through it is not committed
	flushed  time.Time                        // when a descriptor of it was last closed
	released bool
}

func (f *file) newHandle(thread, flags uint32, direct bool) *handle {
	h := &handle{file: f, opener: thread, direct: direct, writable: writes(flags), mappable: flags&syscall.O_ACCMODE == syscall.O_RDWR}
	f.handles.add(h)
	return h
}

// handleSet holds the handles of a file. It needs no turn.
type handleSet struct {
	mu   sync.Mutex
	list []*handle // its elements are never overwritten
}

func (s *handleSet) add(h *handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = append(s.list, h)
}

func (s *handleSet) remove(h *handle) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.list = slices.DeleteFunc(slices.Clone(s.list), func(other *handle) bool { return other == h })
}

func (s *handleSet) all() []*handle {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.list
}

func (s *handleSet) any(match func(*handle) bool) bool { return slices.ContainsFunc(s.all(), match) }

// check returns why a handle cannot be used, or nil.
func (h *handle) check() error {
	if h.released { // while an interrupted request was waiting
		return syscall.EBADF
	}
	return h.failure
}

// noteSave comes before each change through a handle, and noteWrite before one that is buffered.
func (h *handle) noteSave() {
	h.saving.Store(true)
	h.unfinished = true
}

func (h *handle) noteWrite() {
	h.noteSave()
	h.wrote = true
}

// commits tells whether its close does. The kernel writes mapped pages through any mappable handle.
func (h *handle) commits() bool { return h.wrote || h.mappable && h.mapped }

// idle tells whether a close is known to have nothing to commit or unlock. It does not wait.
func (h *handle) idle() bool {
	if !h.tryTake() {
		mayCommit := h.saving.Load() || h.mappable && h.everMapped.Load()
		return !mayCommit && h.fence.Load() == 0
	}
	defer h.give()
	return !h.commits() && len(h.holders) == 0
}

func (f *file) take(ctx context.Context) error {
	if f.tryTake() {
		return nil
	}
	if late := f.late.Load(); late != nil {
		late.Hurry()
	}
	select {
	case f.turn <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (f *file) tryTake() bool {
	select {
	case f.turn <- struct{}{}:
		return true
	default:
		return false
	}
}

func (f *file) give() { <-f.turn }

// errLeftRunning says that a request was given up, while its work goes on.
var errLeftRunning = errors.New("the request was interrupted")

// seize takes the turn of a file and runs do. A draft loses its changes when its context ends, so do
// is not told when ctx does: it is left running, and must not use the memory of the request. If
// kept is true, the caller has the turn.
func (fs *fileSystem) seize(ctx context.Context, f *file, do func() error) (kept bool, _ error) {
	if err := f.take(ctx); err != nil {
		return false, err
	}
	done, left := make(chan error), make(chan struct{})
	fs.running.Go(func() {
		batch.GrowStack()
		err := do()
		select {
		case done <- err:
		case <-left:
			if f.give(); err != nil {
				fs.log.Warn("an interrupted operation has failed", "error", err)
			}
		}
	})
	select {
	case err := <-done:
		return true, err
	case <-ctx.Done():
		close(left)
		return false, errLeftRunning
	}
}

// inTurn is seize that gives the turn back.
func (fs *fileSystem) inTurn(ctx context.Context, f *file, do func() error) error {
	kept, err := fs.seize(ctx, f, do)
	if kept {
		f.give()
	}
	return err
}

// eventually is inTurn for work that must be done even if ctx ends before its turn comes.
func (fs *fileSystem) eventually(ctx context.Context, f *file, do func() error) error {
	taken := f.tryTake()
	done := make(chan error, 1)
	fs.running.Go(func() {
		batch.GrowStack()
		if !taken && f.take(fs.ctx) != nil {
			return // the mount has ended, and so has ctx
		}
		err := do()
		f.give()
		done <- err
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return errLeftRunning
	}
}

// enter gives a file a draft until exit. It takes over opened, which may be nil. The caller has the
// turn, as for all that follow.
func (fs *fileSystem) enter(ctx context.Context, f *file, opened *client.File) (err error) {
	if opened != nil {
		fs.nodes.Opened(f.node, opened.Entry())
	}
	if f.opens > 0 {
		closeFile(opened)
		if err := fs.follow(f); err != nil {
			return err
		}
		f.opens++
		return nil
	}
	entry := fs.nodes.BeginEdits(f.node)
	if opened != nil && opened.Entry().Version != entry.Version {
		closeFile(opened)
		opened = nil
	} else if opened != nil {
		entry = opened.Entry() // its replication may be newer
	}
	if err = fs.session.use(ctx, entry.Inode); err == nil {
		if f.draft, err = fs.newDraft(f, entry, opened); err != nil {
			fs.session.done(entry.Inode)
		}
	}
	if err != nil {
		closeFile(opened)
		fs.nodes.EndEdits(f.node)
		return err
	}
	f.opens = 1
	f.kernelSize = entry.Size
	return nil
}

func (fs *fileSystem) exit(f *file) {
	if f.opens--; f.opens > 0 {
		return
	}
	if f.failure != nil && fs.nodes.Discard(f.node, f.draft.Entry()) {
		f.failure = nil
		fs.dropAttributes(f.node.ID)
	}
	f.refusal.end()
	fs.nodes.EndEdits(f.node)
	f.draft.Close()
	fs.session.done(fs.nodes.Info(f.node).Inode)
	f.draft, f.made, f.mapped, f.holders = nil, false, false, nil
	f.fence.Store(0)
	f.everMapped.Store(false)
	f.collected.Store(false)
	f.inherited.Store(false)
	f.refills.reset()
}

// ready is follow for a file that has not lost its locks.
func (fs *fileSystem) ready(f *file) error {
	if err := fs.checkLocks(f); err != nil {
		return err
	}
	return fs.follow(f)
}

// follow tells the draft where the file is, and of the newest version that is known. It does not ask the cluster.
func (fs *fileSystem) follow(f *file) error {
	if f.failure != nil {
		return f.failure
	}
	_ = f.draft.Moved(fs.nodes.Info(f.node).Path) // a path that has grown too long: the pin finds the file
	// The version that a late close began with is its condition.
	if f.late.Load() != nil {
		return nil
	}
	newer := fs.nodes.TakeNewer(f.node)
	if newer == nil {
		return nil
	}
	err := f.draft.Follow(newer.Entry)
	if err == nil {
		fs.nodes.Followed(f.node, newer.Version)
	}
	return fs.edited(f, inodes.NoEdit, err)
}

func (fs *fileSystem) stateOf(f *file) inodes.DraftState {
	d := f.draft
	return inodes.DraftState{Version: d.Version(), Size: d.Size(), Allocated: d.Allocated(), Changed: d.Changed(), Foreign: d.Foreign()}
}

// edited notes the outcome of a use of the draft, which may have committed or met another writer.
func (fs *fileSystem) edited(f *file, what inodes.Edit, err error) error {
	if lost := f.draft.Err(); lost != nil {
		return fs.fail(f, lost)
	}
	if refusal := fs.session.extra.Refusal(f.draft); refusal != nil && !f.keeps() {
		f.refusal.note(refusal, 0, fs.log, fs.nodes.Info(f.node).Path)
	}
	if err != nil {
		what = inodes.NoEdit
	}
	f.kernelSize = min(f.kernelSize, f.draft.Size())
	fs.nodes.NoteDraft(f.node, fs.stateOf(f), what)
	return aboutContent(err)
}

// aboutContent keeps an error of an open file from saying that its name is missing.
func aboutContent(err error) error {
	switch {
	case !missing(err):
		return err
	case outage.IsRefusal(err): // the key has lost its grant to read
		return dfs.Errorf(dfs.Forbidden, "%w", err)
	}
	return dfs.Errorf(dfs.Conflict, "%w", err)
}

func closeFile(opened *client.File) {
	if opened != nil {
		_ = opened.Close() // only read from
	}
}

func (fs *fileSystem) newDraft(f *file, entry client.Entry, opened *client.File) (*client.Draft, error) {
	if inodes.SnapshotOf(entry.Path) != "" {
		return fs.c.Edit(fs.ctx, entry, opened, fs.scratch)
	}
	draft, err := fs.c.EditShared(outage.KeepRefused(fs.persistent()), entry, opened, fs.scratch)
	if err != nil {
		return nil, err
	}
	draft.Around(func(ctx context.Context, send func(client.Operations) (client.Committed, error)) error {
		return fs.cluster.Commit(ctx, entry.Inode, func(before client.Operations) (client.Committed, error) {
			committed, err := send(before)
			f.described = committed.File
			return committed, err
		})
	})
	draft.BeginSave()
	draft.Fence(f.fence.Load())
	return draft, nil
}
