package site

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// rehearsal is a dry run of a restore, which finds out which replaced files fit into the trash. It implements
// offsite.Rehearsal. It first adds up all writes as if there were no trash. The remaining free space then goes to
// the replaced files, the smallest first, so that as many as possible are kept.
//
// If the writes do not fit even without the trash, the restore cannot finish, and losing an old file would gain
// nothing. Then no file skips the trash for lack of space.
type rehearsal struct {
	*Destination
	warn      func(message string) // the real Warn; that of the embedded Destination is silent
	preflight *client.Preflight    // checks rights without a change
	versions  sync.Map             // keepsVersions, by directory

	mu        sync.Mutex             // guards what follows
	dirs      map[string]bool        // that get a file, and those above them
	stored    int64                  // the growth on the disks, without replicas
	largest   int64                  // of the files that replace another: both are on the disks for a while
	replaced  []replaced             // the candidates for the trash
	skipped   []offsite.SkippedTrash // replaced files that will not go to the trash
	leftovers []string               // temporary files of an interrupted restore
}

// replaced is a file that should go to the trash.
type replaced struct {
	name, entryPath string // in the cluster, and in the point
	size            int64
	stored          int64 // estimated bytes on the disks, without replicas
}

// Rehearse is part of offsite.Cluster.
func (d *Destination) Rehearse() offsite.Rehearsal {
	dry := &Destination{
		Client: d.Client, Path: d.Path, Replication: d.Replication, FilesOnly: d.FilesOnly, Force: d.Force, AllowWeaker: d.AllowWeaker,
		DryRun: true, Warn: func(string) {},
	}
	return &rehearsal{Destination: dry, warn: d.Warn, dirs: make(map[string]bool)}
}

// Start is part of offsite.Cluster.
func (r *rehearsal) Start(ctx context.Context, point *archive.Point, whole bool, failed func(error)) error {
	r.preflight = r.Client.Preflight(ctx)
	return r.Destination.Start(ctx, point, whole, failed)
}

// Count is part of offsite.Rehearsal. It adds one planned write to the totals.
func (r *rehearsal) Count(ctx context.Context, w offsite.Write) error {
	if r.empty { // nothing can be replaced
		return nil
	}
	e, policy := w.Entry, r.parentDirOf(w.Entry).policy
	name := path.Join(r.Path, e.Path)
	if e.Noncurrent() {
		bucket, key := e.BucketAndKey()
		name = path.Join(r.Path, bucket, path.Clean("/"+key))
	}
	stored := w.Plain
	if policy.Compresses() {
		stored = w.Compressed
	}
	if err := r.countLeftover(ctx, e, stored); err != nil {
		return err
	}
	old, err := r.freedBy(ctx, w, name, stored)
	if err != nil {
		return err
	}
	var rejection error
	if w.Differs && (old != nil || w.Replaces == nil) { // a key or a bucket policy may allow only the plain write
		if rejection = r.preflight.Stage(name); rejection != nil && !refused(rejection) {
			return rejection
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for dir := path.Dir(name); !r.dirs[dir]; dir = path.Dir(dir) {
		r.dirs[dir] = true
	}
	r.stored += stored
	if rejection != nil {
		r.skip(replaced{name: name, entryPath: e.Path}, "this key may not move it there: "+rejection.Error())
	}
	if old == nil {
		return nil
	}
	r.stored -= old.stored
	r.largest = max(r.largest, min(stored, old.stored))
	if w.Differs && rejection == nil {
		r.replaced = append(r.replaced, *old)
	}
	return nil
}

// freedBy returns the file that a write would free if it skipped the trash, or nil. Only the NameNodes know how
// much disk space that file takes, so it is assumed to be compressed and shared like the file that replaces it.
func (r *rehearsal) freedBy(ctx context.Context, w offsite.Write, name string, stored int64) (*replaced, error) {
	there := w.Replaces
	if there == nil || there.Type == archive.Directory || r.Versioned(w.Entry) {
		return nil, nil
	}
	versioned, known := r.versions.Load(path.Dir(name))
	if !known {
		keeps, err := r.keepsVersions(ctx, path.Dir(name))
		if err != nil {
			return nil, err
		}
		versioned = keeps
		r.versions.Store(path.Dir(name), keeps)
	}
	if versioned.(bool) {
		return nil, nil
	}
	data := there.Size - there.Holes
	old := &replaced{name, w.Entry.Path, there.Size, data}
	if size := w.Entry.DataSize(); size > 0 {
		old.stored = int64(float64(data) * float64(stored) / float64(size))
	}
	return old, nil
}

// countLeftover counts as free space the temporary file that an interrupted restore has left for an entry. MakeRoom
// deletes that file.
func (r *rehearsal) countLeftover(ctx context.Context, e *archive.Entry, stored int64) error {
	if e.Key != nil || r.Versioned(e) { // those are not staged beside their place
		return nil
	}
	ctx, name := r.at(ctx, e)
	partial := offsite.Partial(name)
	there, err := r.Client.Lstat(ctx, partial)
	if err != nil || there.IsDir() {
		return ctx.Err() // mostly there is none, and what cannot be seen counts as used
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leftovers = append(r.leftovers, partial)
	if there.Links <= 1 {
		r.stored -= min(there.Size-there.Holes, stored)
	}
	return nil
}

// MakeRoom is part of offsite.Rehearsal. Unlike the other methods, it changes the cluster: it raises quotas to the
// archived ones, and deletes the leftovers.
func (r *rehearsal) MakeRoom(ctx context.Context) error {
	for _, dir := range slices.Sorted(maps.Keys(r.dirs)) {
		if err := r.raiseQuota(ctx, dir); err != nil {
			return err
		}
	}
	for _, name := range r.leftovers {
		err := r.Client.Remove(client.WithoutLinks(ctx), name)
		if refused(err) {
			r.warn(fmt.Sprintf("%.300q stays from an interrupted restore: %v", name, err))
		} else if err != nil && dfs.CodeOf(err) != dfs.NotFound {
			return err
		}
	}
	return nil
}

func (r *rehearsal) skip(file replaced, reason string) {
	r.skipped = append(r.skipped, offsite.SkippedTrash{Path: file.name, Reason: reason, EntryPath: file.entryPath})
}

// SkipTrash is part of offsite.Rehearsal.
func (r *rehearsal) SkipTrash(ctx context.Context) ([]offsite.SkippedTrash, error) {
	if len(r.replaced) > 0 {
		if err := r.fillTrash(ctx); err != nil {
			return nil, err
		}
	}
	slices.SortFunc(r.skipped, func(a, b offsite.SkippedTrash) int { return strings.Compare(a.Path, b.Path) })
	return r.skipped, nil
}

// fillTrash gives the free space to the replaced files, the smallest first, and adds the others to r.skipped.
func (r *rehearsal) fillTrash(ctx context.Context) error {
	freeSpace, err := r.Client.Room(ctx, r.top)
	if err != nil {
		return err
	}
	// FreeBytes counts garbage as free, but is also bounded by the quotas. The cap keeps the sums from overflowing.
	free := min(max(freeSpace.ClusterBytes, freeSpace.FreeBytes), math.MaxInt64/2) - r.stored
	if free < 0 {
		r.warn(fmt.Sprintf("the cluster lacks about %s for this restore, even without the trash; so it gives up no replaced file, and may not end", health.Size(-free)))
		return nil
	}
	// Keep space for the largest replacement and one chunk, if free is the figure of the disks. Otherwise it is that
	// of a quota, and the disks have an unknown amount more.
	if freeSpace.FreeBytes < freeSpace.QuotaBytes || freeSpace.ClusterBytes >= freeSpace.FreeBytes {
		free -= r.largest + dfs.DefaultChunkSize
	}
	slices.SortFunc(r.replaced, func(a, b replaced) int {
		return cmp.Or(cmp.Compare(a.size, b.size), strings.Compare(a.name, b.name))
	})
	for _, file := range r.replaced {
		if file.stored > max(free, 0) {
			r.skip(file, "the cluster has no space for both")
			continue
		}
		free -= file.stored
	}
	return nil
}

// raises tells whether a new quota differs from the old one, and allows all that the old one does.
func raises(from, to client.Quota) bool {
	allows := func(from, to int64) bool { return to == 0 || from != 0 && to >= from } // 0 is no limit
	return from != to && allows(from.Bytes, to.Bytes) && allows(from.Raw, to.Raw) && allows(from.Files, to.Files)
}

// raiseQuota gives a directory its archived quota, if that allows more than the present one.
func (r *rehearsal) raiseQuota(ctx context.Context, dir string) error {
	archived, ok := r.quotas.Load(dir)
	if !ok || r.limited != "" {
		return nil
	}
	usage, err := r.Client.Usage(ctx, dir)
	switch {
	case refused(err) || dfs.CodeOf(err) == dfs.NotDirectory || dfs.CodeOf(err) == dfs.IsSymlink: // it is yet to be made
		return nil
	case err != nil || !raises(usage.Quota, archived.(client.Quota)):
		return err
	}
	return r.Client.SetQuota(client.WithoutLinks(ctx), dir, archived.(client.Quota))
}
