//go:build linux

package mount

import (
	"context"
	"errors"
	"sync/atomic"
	"syscall"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/batch/stack"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// file is what a node has while it is used. One goroutine at a time has its turn, also during
// requests to the cluster, and that guards all but the atomic fields, and those of its handles.
type file struct {
	node    *node
	turn    chan struct{}
	tending atomic.Bool // a background task is at it

	draft   *client.Draft // nil unless it is open
	opens   int
	made    bool  // by the open that it has now, and nothing was committed since
	mapped  bool  // a write through a mapping is not committed
	failure error // why its changes were dropped

	holders   map[lockHolder]*handle // that may have locks, and through what they have asked last
	exclusive map[lockHolder]bool    // what they have asked for last
	fence     uint64                 // the session of those locks; 0 without any
	pinning   uint64                 // below level 6: the session that a background task has tried to pin it with
}

// handle is a file that a program has opened.
type handle struct {
	*file
	opener   uint32 // the thread
	writable bool
	direct   bool // the kernel caches nothing of it
	wrote    bool // something through it is not committed
	emptied  bool // and that is only its O_TRUNC
}

// commits tells whether its close does. The kernel writes mapped pages through any writable handle.
func (h *handle) commits() bool { return h.wrote || h.writable && h.mapped }

// idle tells whether a close is known to have nothing to commit or unlock. It does not wait.
func (h *handle) idle() bool {
	if !h.tryTake() {
		return false
	}
	defer h.give()
	return !h.commits() && len(h.holders) == 0
}

func (f *file) take(ctx context.Context) error {
	if f.tryTake() {
		return nil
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
		stack.Grow()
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

// enter gives a file a draft until exit. It takes over opened, which may be nil. The caller has the
// turn, as for all that follow.
func (fs *fileSystem) enter(ctx context.Context, f *file, opened *client.File) (err error) {
	if opened != nil {
		fs.nodes.opened(f.node, opened.Entry())
	}
	if f.opens > 0 {
		closeFile(opened)
		if err := fs.follow(f); err != nil {
			return err
		}
		f.opens++
		return nil
	}
	entry := fs.nodes.beginEdits(f.node)
	if opened != nil && opened.Entry().Version != entry.Version {
		closeFile(opened)
		opened = nil
	} else if opened != nil {
		entry = opened.Entry() // its replication may be newer
	}
	edit := fs.c.Edit
	if fs.shared && snapshotOf(entry.Path) == "" {
		edit = fs.c.EditShared
	}
	if err = fs.session.use(ctx, entry.Inode); err == nil {
		if f.draft, err = edit(fs.ctx, entry, opened, fs.scratch); err != nil {
			fs.session.done(entry.Inode)
		}
	}
	if err != nil {
		closeFile(opened)
		fs.nodes.endEdits(f.node)
		return err
	}
	f.opens = 1
	return nil
}

func (fs *fileSystem) exit(f *file) {
	if f.opens--; f.opens > 0 {
		return
	}
	fs.nodes.endEdits(f.node)
	f.draft.Close()
	fs.session.done(fs.nodes.info(f.node).Inode)
	f.draft, f.made, f.mapped, f.holders, f.fence, f.pinning = nil, false, false, nil, 0, 0
}

// follow makes the draft ready for use: it tells it where the file is, and of the newest version
// that is known. It fails once changes were dropped, or locks have been lost.
func (fs *fileSystem) follow(f *file) error {
	if f.failure == nil && f.fence != 0 && f.fence != fs.session.current() {
		fs.log.Warn("the session has ended while a file was locked; it must be opened again", "path", fs.nodes.info(f.node).Path)
		return fs.fail(f, syscall.EIO)
	}
	if f.failure != nil {
		return f.failure
	}
	_ = f.draft.Moved(fs.nodes.info(f.node).Path) // a path that has grown too long: the pin finds the file
	newer := fs.nodes.takeNewer(f.node)
	if newer == nil {
		return nil
	}
	err := f.draft.Follow(newer.Entry)
	if err == nil {
		fs.nodes.followed(f.node, newer.Version)
	}
	return fs.edited(f, noEdit, err)
}

func (fs *fileSystem) stateOf(f *file) draftState {
	d := f.draft
	state := draftState{version: d.Version(), size: d.Size(), allocated: d.Size(), changed: d.Changed()}
	if fs.shared {
		state.allocated, state.foreign = d.Allocated(), d.Foreign()
	}
	return state
}

// edited notes the outcome of a use of the draft, which may have committed or met another writer.
func (fs *fileSystem) edited(f *file, what edit, err error) error {
	if lost := f.draft.Err(); lost != nil {
		return fs.fail(f, lost)
	}
	if err != nil {
		what = noEdit
	}
	fs.nodes.noteDraft(f.node, fs.stateOf(f), what)
	return aboutContent(err)
}

// fail makes an error that of all later uses of the file.
func (fs *fileSystem) fail(f *file, err error) error {
	if f.failure = aboutContent(err); f.fence != 0 && errors.Is(err, client.ErrConflict) {
		fs.log.Warn("a write under a lock was refused", "error", err)
		f.failure = syscall.EIO
	}
	fs.nodes.lose(f.node)
	return f.failure
}

// aboutContent keeps an error of an open file from saying that its name is missing.
func aboutContent(err error) error {
	if missing(err) {
		return dfs.Errorf(dfs.Conflict, "%w", err)
	}
	return err
}

func closeFile(opened *client.File) {
	if opened != nil {
		_ = opened.Close() // only read from
	}
}
