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
	versions  sync.Map             // caches the result of keepsVersions, by directory

	mu        sync.Mutex             // guards what follows
	written   map[string]bool        // the directories that get a file, and all above them
	stored    int64                  // bytes by which the data on the disks grows without a trash, replicas not counted
	largest   int64                  // the most extra bytes of one replacement, while old and new file both exist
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
	return &rehearsal{Destination: dry, warn: d.Warn, written: make(map[string]bool)}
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
	e := w.Entry
	name := path.Join(r.Path, e.Path)
	if e.Noncurrent() {
		bucket, key := e.BucketAndKey()
		name = path.Join(r.Path, bucket, path.Clean("/"+key))
	}
	stored := w.Plain
	if r.parentDirOf(e).policy.Compresses() {
		stored = w.Compressed
	}
	if err := r.countLeftover(ctx, e, stored); err != nil {
		return err
	}
	old, err := r.freedBy(ctx, w, name, stored)
	if err != nil {
		return err
	}
	// Replacing a file through the trash takes a rename. A key or a bucket policy may allow only the plain write.
	// If w.Replaces is nil although the file differs, the old file is there but cannot be read.
	needsTrash := w.Differs && (old != nil || w.Replaces == nil)
	var rejection error // why the rename is not allowed
	if needsTrash {
		rejection = r.preflight.Stage(name)
		if rejection != nil && !refused(rejection) {
			return rejection
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for dir := path.Dir(name); !r.written[dir]; dir = path.Dir(dir) {
		r.written[dir] = true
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
	if versioned.(bool) { // the old file stays as a version
		return nil, nil
	}
	data := there.Size - there.Holes
	old := &replaced{name: name, entryPath: w.Entry.Path, size: there.Size, stored: data}
	if size := w.Entry.DataSize(); size > 0 {
		old.stored = int64(float64(data) * float64(stored) / float64(size))
	}
	return old, nil
}

// countLeftover counts as free space the temporary file that an interrupted restore has left for an entry. MakeRoom
// deletes that file.
func (r *rehearsal) countLeftover(ctx context.Context, e *archive.Entry, stored int64) error {
	if e.Key != nil || r.Versioned(e) { // aliases and versions are written without a partial file
		return nil
	}
	ctx, name := r.at(ctx, e)
	partial := offsite.Partial(name)
	there, err := r.Client.Lstat(ctx, partial)
	if err != nil || there.IsDir() {
		return ctx.Err() // usually there is no leftover; one that cannot be seen is not counted as free
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.leftovers = append(r.leftovers, partial)
	if there.Links <= 1 { // deleting one of several hard links frees nothing
		r.stored -= min(there.Size-there.Holes, stored)
	}
	return nil
}

// MakeRoom is part of offsite.Rehearsal. Unlike the other methods, it changes the cluster: it raises quotas to the
// archived ones, and deletes the leftovers.
func (r *rehearsal) MakeRoom(ctx context.Context) error {
	for _, dir := range slices.Sorted(maps.Keys(r.written)) {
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

// SkipTrash is part of offsite.Rehearsal. It returns the replaced files that cannot go to the trash, sorted by path.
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
	// Both figures may understate the space on the disks, so take the larger: ClusterBytes counts garbage as used,
	// and FreeBytes is bounded by the quotas.
	free := max(freeSpace.ClusterBytes, freeSpace.FreeBytes)
	free = min(free, math.MaxInt64/2) // an unknown figure is math.MaxInt64, and r.stored may be negative
	free -= r.stored
	if free < 0 {
		r.warn(fmt.Sprintf("the cluster lacks about %s for this restore, even without the trash; so it gives up no replaced file, and may not end", health.Size(-free)))
		return nil
	}
	// Reserve space for the largest replacement and one chunk. No reserve is needed if free came from a quota,
	// because the disks then have more space than that.
	fromQuota := freeSpace.FreeBytes >= freeSpace.QuotaBytes && freeSpace.FreeBytes > freeSpace.ClusterBytes
	if !fromQuota {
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
	const unlimited = 0
	allows := func(from, to int64) bool {
		if to == unlimited {
			return true
		}
		return from != unlimited && to >= from
	}
	return from != to && allows(from.Bytes, to.Bytes) && allows(from.Raw, to.Raw) && allows(from.Files, to.Files)
}

// raiseQuota gives a directory its archived quota, if that allows more than the present one.
func (r *rehearsal) raiseQuota(ctx context.Context, dir string) error {
	archived, ok := r.quotas.Load(dir)
	if !ok || r.limited != "" {
		return nil
	}
	usage, err := r.Client.Usage(ctx, dir)
	switch code := dfs.CodeOf(err); {
	case refused(err), code == dfs.NotDirectory, code == dfs.IsSymlink: // the directory is yet to be made
		return nil
	case err != nil:
		return err
	case !raises(usage.Quota, archived.(client.Quota)):
		return nil
	}
	return r.Client.SetQuota(client.WithoutLinks(ctx), dir, archived.(client.Quota))
}
