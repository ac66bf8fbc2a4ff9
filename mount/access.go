//go:build linux

package mount

import (
	"context"
	"slices"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/outage"
	"github.com/dfs-go/dfs-go/mount/internal/inodes"
)

// fileAccess is how a mount edits and pins files: inodeFiles or, for a cluster below feature level 6, pathFiles.
// A method that takes a file needs its turn.
type fileAccess interface {
	// calls returns what answers the kernel.
	calls() fuse.RawFileSystem
	// background starts the tasks that only this kind of access has.
	background()

	newDraft(f *file, entry client.Entry, opened *client.File) (*client.Draft, error)
	truncate(ctx context.Context, f *file, size int64) error
	grow(draft *client.Draft, size int64) error

	pin(ctx context.Context, f *file, at place) error
	// pinReaders pins some nodes, while so many are open in all.
	pinReaders(due []*node, open int)
	// displace has free take the name from a node, and keeps its file for those who use it. Both may be nil.
	displace(ctx context.Context, n *node, f *file, free func(client.Keep) (client.Touched, error)) (client.Touched, error)

	// holdPaths keeps renames through this mount from changing paths that are in use, and lockPaths is for a rename.
	holdPaths() (release func())
	lockPaths() (release func())
}

// inodeFiles is the fileAccess from feature level 6 on.
type inodeFiles struct{ fs *fileSystem }

func (a inodeFiles) calls() fuse.RawFileSystem { return &uploader{fileSystem: a.fs} }

func (a inodeFiles) background() {
	fs := a.fs
	if fs.config.CommitInterval > 0 {
		fs.running.Go(fs.commitMappings)
	}
	if fs.config.AttrTimeout >= 3*minPoll {
		fs.running.Go(fs.watch)
	}
}

func (a inodeFiles) newDraft(f *file, entry client.Entry, opened *client.File) (*client.Draft, error) {
	fs := a.fs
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

func (a inodeFiles) truncate(ctx context.Context, f *file, size int64) error {
	fs := a.fs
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

func (inodeFiles) grow(draft *client.Draft, size int64) error { return draft.Grow(size) }

func (a inodeFiles) pin(ctx context.Context, f *file, at place) error {
	fs := a.fs
	all, err := fs.session.pin(ctx, at.Ref)
	if err != nil || all {
		return fs.withoutPin(ctx, err)
	}
	_, err = fs.cluster.Stat(ctx, at) // the file is gone, or the session is full
	return fs.nodes.Failed(f.node, err)
}

func (a inodeFiles) pinReaders(due []*node, _ int) {
	fs := a.fs
	var refs []client.Ref
	for _, n := range due {
		// Its use ends after the request, so that no unpinning overtakes that.
		if at := fs.nodes.PlaceOf(n); fs.session.use(fs.ctx, at.Inode) == nil {
			defer fs.session.done(at.Inode)
			refs = append(refs, at.Ref)
		}
	}
	for batch := range slices.Chunk(refs, dfs.MaxPinsPerRequest) {
		if _, err := fs.session.pin(fs.ctx, batch...); err != nil {
			fs.log.Debug("open files are not pinned", "error", err)
			return
		}
	}
}

func (a inodeFiles) displace(ctx context.Context, n *node, f *file, free func(client.Keep) (client.Touched, error)) (client.Touched, error) {
	fs := a.fs
	orphaned := f != nil && fs.keepOrphan(ctx, n)
	if !orphaned && (f == nil || f.draft == nil) {
		return free(client.Keep{})
	}
	keep := client.Keep{Session: fs.session.current(), Inode: fs.nodes.Info(n).Inode}
	outcome, err := free(keep)
	if outcome.Inode == keep.Inode || unanswered(err) || ctx.Err() != nil {
		fs.session.note(keep.Session, keep.Inode, false)
	}
	if orphaned && outcome.Inode != keep.Inode {
		fs.releaseOrphan(n.ID)
	}
	return outcome, err
}

func (inodeFiles) holdPaths() func() { return func() {} }
func (inodeFiles) lockPaths() func() { return func() {} }
