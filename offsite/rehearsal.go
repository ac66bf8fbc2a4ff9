package offsite

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// The files that a forced restore replaces in a cluster go to the trash, where they still take space. If the restore
// emptied the trash whenever space ran out, it would destroy files without notice, and could still fail half way.
// So a dry run, the rehearsal, first adds up what has to be written. The replaced files for which no space is left
// are reported to the user, and skip the trash. The restore gives up no other files.

// Write is a file that a restore is going to write.
type Write struct {
	Entry             *archive.Entry
	Plain, Compressed int64     // bytes that it adds to the cluster, without replicas
	Replaces          *Existing // nil if its place is free, or cannot be read
	Differs           bool      // the replaced file differs from the entry, so it should go to the trash
}

// SkippedTrash is a file that is replaced without the trash.
type SkippedTrash struct {
	Path   string `json:"path"` // in the cluster
	Reason string `json:"reason"`

	EntryPath string `json:"-"`
}

// Rehearsal is a Cluster that writes nothing, and adds up what a restore would write.
type Rehearsal interface {
	Cluster
	// Count adds a planned write to the totals. It is safe for concurrent use.
	Count(ctx context.Context, w Write) error
	// SkipTrash returns the replaced files that cannot go to the trash, in path order. Call it after the last Count.
	SkipTrash(ctx context.Context) ([]SkippedTrash, error)
	// MakeRoom frees the space that SkipTrash has counted on. It deletes the Partial files of an interrupted
	// restore, and sets the quotas that the point raises. A dry run does not call it.
	MakeRoom(ctx context.Context) error
}

// rehearse makes a silent dry run to find the files that must skip the trash, reports those files, and makes room
// for the real writes. It ignores the failures of single files, which the restore itself will report.
func (r *restore) rehearse(ctx context.Context, a *archive.Archive, point *archive.Point, pages, packs archive.Listing) (err error) {
	options := r.RestoreOptions
	options.DryRun = true
	options.Planned = func(string, string) {}
	options.Failed = func(error) {}
	options.Progress = new(Progress)
	rehearsal := r.cluster.Rehearse()
	dry := newRestore(rehearsal, options)
	dry.rehearsal = rehearsal
	dry.mender = r.mender
	dry.sameCluster = r.sameCluster
	dry.sharing = r.sharing
	if err := dry.writePoint(ctx, a, point, pages, packs); err != nil {
		return err
	}
	if r.SkippedTrash, err = rehearsal.SkipTrash(ctx); err != nil {
		return err
	}
	r.skipsTrash = make(map[string]bool)
	for _, file := range r.SkippedTrash {
		r.skipsTrash[file.EntryPath] = true
		r.Skipping(file)
	}
	if r.DryRun {
		return nil
	}
	return rehearsal.MakeRoom(ctx)
}

// count tells the rehearsal of a file that would be written.
func (r *restore) count(ctx context.Context, e *archive.Entry, found finding) error {
	if found.present {
		return nil
	}
	w := Write{Entry: e, Replaces: found.existing, Differs: found.how == ToTrash}
	w.Plain, w.Compressed = r.sharing.shareOf(e)
	return r.rehearsal.Count(ctx, w)
}

// writeOrPostpone writes an entry. If a quota rejects a file of a forced restore, it leaves the file to
// writePostponed, which tries again at the end: the rehearsal has counted on the space that is freed when other
// files are replaced by smaller ones. The argument first is passed on to write.
func (r *restore) writeOrPostpone(ctx context.Context, own, first *task) error {
	write := func() error {
		err := r.write(ctx, own.entry, first)
		own.ok = err == nil
		return err
	}
	err := write()
	if dfs.CodeOf(err) != dfs.OverQuota || !r.Force || own.entry.Type == archive.Directory {
		return r.handleError(own.entry, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.postponed = append(r.postponed, func() error { return r.handleError(own.entry, write()) })
	return nil
}

// writePostponed waits for all other writes, and then retries the files that a quota has rejected.
func (r *restore) writePostponed() error {
	if err := r.workers.drain(); err != nil {
		return err
	}
	for _, write := range r.postponed {
		if err := write(); err != nil {
			return err
		}
	}
	return nil
}
