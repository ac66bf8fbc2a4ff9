//go:build linux

package mount

import (
	"cmp"
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/outage"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// commit makes the changes of a file durable and visible. It outlasts an outage, and keeps
// the changes after a refusal. The caller has the turn.
func (fs *fileSystem) commit(f *file) error {
	if err := fs.checkLocks(f); err != nil {
		return err
	}
	if fs.nodes.MayBeOvertaken(f.node) {
		_ = fs.restat(fs.persistent(), f.node) // the commit reports a file that is gone
	}
	if err := fs.follow(f); err != nil {
		return err
	}
	set := fs.nodes.BeginCommit(f.node)
	if set == nil {
		f.refusal.end()
		return nil
	}
	asked := time.Now()
	f.described = client.Inode{}
	attributes, err := client.NewAttributes(set)
	switch {
	case err != nil:
	case f.draft.Changed():
		err = f.draft.Merge(attributes)
	default: // the draft has committed its content by itself
		_, err = fs.cluster.SetAttributes(fs.persistent(), fs.nodes.PlaceOf(f.node), attributes, nil)
	}
	f.made = false
	if err != nil && (outage.IsRefusal(err) || fs.session.extra.Refusal(f.draft) != nil) {
		f.refusal.note(err, time.Since(asked), fs.log, fs.nodes.Info(f.node).Path)
		return fs.edited(f, inodes.NoEdit, err)
	}
	if err != nil {
		return fs.fail(f, err)
	}
	if f.keeps() {
		fs.log.Info("the changes of a file that were refused are stored", "path", fs.nodes.Info(f.node).Path)
		f.refusal.end()
	}
	f.mapped = false
	for _, h := range f.handles.all() {
		h.wrote = false
	}
	fs.nodes.EndCommit(f.node, fs.stateOf(f))
	if f.described.Inode != 0 && !fs.config.Writeback { // a queue may know better by now
		fs.nodes.Touched(client.Touched{Inodes: []client.Inode{f.described}}, asked)
	}
	return nil
}

// commitIfOpen passes over a file that is closed or has failed.
func (fs *fileSystem) commitIfOpen(f *file) error {
	if f.draft == nil || f.failure != nil {
		return nil
	}
	return fs.commit(f)
}

// Flush implements fuse.RawFileSystem. The kernel sends it for each close of a descriptor.
func (fs *fileSystem) Flush(_ <-chan struct{}, in *fuse.FlushIn) fuse.Status {
	h, closer := fs.handles.get(in.Fh), lockHolder{owner: in.LockOwner}
	if h == nil {
		return fuse.EBADF
	}
	if h.idle() || fs.closeLater(h) {
		return fuse.OK
	}
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		return fs.eventually(ctx, h.file, func() error {
			err := fs.flush(h)
			unlocked := fs.unlockAll(h.file, func(holder lockHolder, _ *handle) bool { return holder == closer })
			h.flushed = time.Now()
			return cmp.Or(err, unlocked)
		})
	})
}

// flush leaves the changes of others alone: that a reader closes does not make them complete.
func (fs *fileSystem) flush(h *handle) error {
	if !h.commits() {
		return nil
	}
	if err := h.check(); err != nil {
		return err
	}
	if err := fs.commit(h.file); err != nil {
		h.refusal.reported = h.keeps()
		return err
	}
	return fs.storeQueue(h.file)
}

// Release implements fuse.RawFileSystem. It follows the last close or munmap of a handle, which does not wait for it.
func (fs *fileSystem) Release(_ <-chan struct{}, in *fuse.ReleaseIn) {
	h := fs.handles.get(in.Fh)
	if h == nil {
		return
	}
	id := in.Fh
	if late := h.late.Load(); late != nil { // to ask for the turn would hurry it
		fs.running.Go(func() {
			<-late.Done()
			_ = fs.release(fs.ctx, id, h) // it fails only when the mount has ended
		})
		return
	}
	_ = fs.await(0, func(ctx context.Context) error { return fs.release(ctx, id, h) }) // it goes on after a timeout
}

// release ends a handle. What is left to commit was written through a mapping after the close.
func (fs *fileSystem) release(ctx context.Context, id uint64, h *handle) error {
	return fs.eventually(ctx, h.file, func() error {
		fs.handles.remove(id)
		h.handles.remove(h)
		h.released = true
		fs.resetReader(h)
		last := len(h.handles.all()) == 0
		var committed error
		if h.commits() || last {
			committed = fs.commitIfOpen(h.file)
		}
		if h.keeps() && last {
			committed = fs.fail(h.file, committed)
		}
		unlocked := fs.unlockAll(h.file, func(_ lockHolder, through *handle) bool { return through == h || last })
		finished := fs.finishSave(h.file)
		if err := errors.Join(committed, unlocked, finished); err != nil {
			fs.log.Warn("a file was closed with an error", "path", fs.nodes.Info(h.node).Path, "error", err)
		}
		if last && len(h.holders) > 0 && !h.refusal.lingers { // an unlock was refused
			h.refusal.lingers = true
		} else {
			fs.exit(h.file)
		}
		return nil
	})
}

// finishSave tells the cluster that a file is whole, once all handles that have changed it are gone.
func (fs *fileSystem) finishSave(f *file) error {
	stillSaving := f.handles.any(func(h *handle) bool { return h.saving.Load() })
	if !f.unfinished || f.failure != nil || f.keeps() || stillSaving {
		return nil
	}
	f.unfinished = false
	if err := fs.cluster.FlushInode(fs.ctx, f.draft.Entry().Inode); err != nil {
		return err
	}
	return fs.edited(f, inodes.NoEdit, f.draft.FinishSave())
}

// Fsync implements fuse.RawFileSystem. As on Linux, each handle hears of a loss that happens while it is open,
// and a later one if no fsync has reported it.
func (fs *fileSystem) Fsync(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	h := fs.handles.get(in.Fh)
	if h == nil {
		return fuse.EBADF
	}
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		kept, err := fs.seize(ctx, h.file, func() error {
			if err := h.check(); err != nil {
				return err
			}
			if err := fs.commit(h.file); err != nil {
				return err
			}
			return fs.storeQueue(h.file)
		})
		if kept {
			err = cmp.Or(err, fs.takeLoss(h.node))
			h.give()
		}
		return fs.endSync(ctx, err)
	})
}

// endSync returns the outcome of an fsync, which also waits for all that a delegation has put off.
func (fs *fileSystem) endSync(ctx context.Context, err error) error {
	return cmp.Or(err, fs.cluster.Drain(ctx))
}

// FsyncDir implements fuse.RawFileSystem. The kernel does not pass
// syncfs(2) on to FUSE, so an fsync of the root stands in for it.
func (fs *fileSystem) FsyncDir(_ <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	return fs.serve(&in.InHeader, func(ctx context.Context) error {
		switch {
		case in.NodeId != inodes.RootID:
			return fs.endSync(ctx, fs.settle(ctx, fs.nodes.Get(in.NodeId)))
		case programOf(in.Pid) == "sync":
			return fs.syncAll(ctx, syncCommand)
		}
		return fs.syncAll(ctx, rootFsync)
	})
}

// syncAll stores all that was written, and reports what was lost since the audience has last asked.
func (fs *fileSystem) syncAll(ctx context.Context, who audience) error {
	err := fs.commitAll(ctx)
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return cmp.Or(fs.losses.report(who), err)
}

// commitAll stores all that was written.
func (fs *fileSystem) commitAll(ctx context.Context) error {
	err := fs.cluster.Drain(ctx)
	for _, n := range fs.nodes.OpenNodes() {
		f := fs.nodes.FileOf(n)
		if err != nil && f.late.Load() != nil { // it may be waiting for room
			continue
		}
		_, dirty, _ := fs.nodes.Ages(n)
		written := dirty > 0 || f.handles.any(func(h *handle) bool { return h.writable })
		if written && ctx.Err() == nil {
			err = cmp.Or(err, fs.collectMapped(ctx, f))
			err = cmp.Or(err, fs.inTurn(ctx, f, func() error { return fs.commitIfOpen(f) }))
		}
	}
	return cmp.Or(ctx.Err(), err)
}

// settle stores the queue and a node, which may be nil or closed, and fails if the node has lost changes.
// It comes before a node gets another name. The caller does not have the turn.
func (fs *fileSystem) settle(ctx context.Context, n *node) error {
	if err := fs.cluster.Drain(ctx); err != nil || n == nil {
		return err
	}
	if !fs.nodes.IsOpen(n) {
		return fs.takeLoss(n)
	}
	f := fs.nodes.FileOf(n)
	if err := fs.collectMapped(ctx, f); err != nil {
		return err
	}
	err := fs.inTurn(ctx, f, func() error {
		if f.failure != nil {
			return syscall.EIO
		}
		return fs.commitIfOpen(f)
	})
	if err != nil {
		return err
	}
	return fs.takeLoss(n)
}

// finish is for the end of the mount, at which the kernel may drop the last releases. It commits what is
// left, and returns what no program was told.
func (fs *fileSystem) finish(ctx context.Context) error {
	err := fs.cluster.Drain(ctx)
	for _, n := range fs.nodes.OpenNodes() {
		f := fs.nodes.FileOf(n)
		if f.late.Load() != nil { // Drain has said why it is not stored
			continue
		}
		err = errors.Join(err, fs.inTurn(ctx, f, func() error {
			if f.draft == nil {
				return nil
			}
			if f.refusal.reported { // a close has said that the changes are not stored
				_ = fs.commit(f)
				return nil
			}
			if f.draft.Changed() && !f.mapped { // no program has said that the save is complete
				return fs.commitIfOpen(f)
			}
			for _, h := range f.handles.all() {
				h.saving.Store(false)
			}
			if err := fs.commitIfOpen(f); err != nil {
				return err
			}
			return fs.finishSave(f)
		}))
	}
	_, suspended := fs.cluster.Suspend(ctx) // for good
	return errors.Join(err, suspended, fs.losses.unreported())
}
