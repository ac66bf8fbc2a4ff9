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

// rehearsal is an offsite.Rehearsal. It first books all writes as if there were no trash. The room that
// is left then goes to the replaced files, the smallest first, which keeps the most.
//
// If the writes do not fit even without the trash, the restore cannot end, and giving up a file would
// gain nothing. Then no file skips the trash for lack of room.
type rehearsal struct {
	*Destination
	warn      func(message string)
	preflight *client.Preflight
	versions  sync.Map // keepsVersions, by directory

	mu        sync.Mutex           // guards what follows
	growth    map[string]dfs.Usage // for quotas, by the directory that a file is in
	stored    int64                // the growth on the disks, without replicas
	largest   int64                // of the files that replace another: both are on the disks for a while
	replaced  []replaced
	skipped   []offsite.SkippedTrash
	leftovers []string
	raised    map[string]client.Quota // by directory
}

// replaced is a file that should go to the trash.
type replaced struct {
	name, entryPath string
	usage           dfs.Usage
	stored          int64
}

// limit is what a quota leaves. An amount is negative once it is exceeded.
type limit struct {
	dir  string
	left dfs.Usage
}

func (l *limit) takes(u dfs.Usage) bool {
	return u.Bytes <= l.left.Bytes && u.Raw <= l.left.Raw && u.Files <= l.left.Files
}

// Rehearse is part of offsite.Cluster.
func (d *Destination) Rehearse() offsite.Rehearsal {
	dry := &Destination{
		Client: d.Client, Path: d.Path, Replication: d.Replication, FilesOnly: d.FilesOnly, Force: d.Force, AllowWeaker: d.AllowWeaker,
		DryRun: true, Warn: func(string) {},
	}
	return &rehearsal{Destination: dry, warn: d.Warn, growth: make(map[string]dfs.Usage), raised: make(map[string]client.Quota)}
}

// Start is part of offsite.Cluster.
func (r *rehearsal) Start(ctx context.Context, point *archive.Point, whole bool, failed func(error)) error {
	r.preflight = r.Client.Preflight(ctx)
	return r.Destination.Start(ctx, point, whole, failed)
}

// Count is part of offsite.Rehearsal.
func (r *rehearsal) Count(ctx context.Context, w offsite.Write) error {
	if r.empty {
		return nil
	}
	e, policy := w.Entry, r.homeOf(w.Entry).policy
	name := path.Join(r.Path, e.Path)
	if e.Noncurrent() {
		bucket, key := e.BucketAndKey()
		name = path.Join(r.Path, bucket, path.Clean("/"+key))
	}
	replication := *cmp.Or(r.replicationOf(e), &e.Replication)
	usage := dfs.Usage{Bytes: e.Size, Raw: e.DataSize() * int64(replication), Files: 1}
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
	var refusal error
	if w.Differs && (old != nil || w.Replaces == nil) { // a key or a bucket policy may allow only the plain write
		if refusal = r.preflight.Stage(name); refusal != nil && !refused(refusal) {
			return refusal
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.growth[path.Dir(name)] = r.growth[path.Dir(name)].Plus(usage)
	r.stored += stored
	if refusal != nil {
		r.skip(replaced{name: name, entryPath: e.Path}, "this key may not move it there: "+refusal.Error())
	}
	if old == nil {
		return nil
	}
	r.growth[path.Dir(name)] = r.growth[path.Dir(name)].Plus(old.usage.Negated())
	r.stored -= old.stored
	r.largest = max(r.largest, min(stored, old.stored))
	if w.Differs && refusal == nil {
		r.replaced = append(r.replaced, *old)
	}
	return nil
}

// freedBy returns what a write would free without the trash, or nil. Only the NameNodes know what that
// takes on the disks, so it is taken to be compressed and shared like the file that replaces it.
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
	old := &replaced{name, w.Entry.Path, usageOf(there), data}
	if size := w.Entry.DataSize(); size > 0 {
		old.stored = int64(float64(data) * float64(stored) / float64(size))
	}
	return old, nil
}

func usageOf(file *offsite.Existing) dfs.Usage {
	return dfs.Usage{Bytes: file.Size, Raw: (file.Size - file.Holes) * int64(file.Replication), Files: 1}
}

// countLeftover books as free the file that an interrupted restore has staged for an entry.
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
	r.growth[path.Dir(name)] = r.growth[path.Dir(name)].Plus(usageOf(existing(there, nil)).Negated())
	if there.Links <= 1 {
		r.stored -= min(there.Size-there.Holes, stored)
	}
	return nil
}

// MakeRoom is part of offsite.Rehearsal.
func (r *rehearsal) MakeRoom(ctx context.Context) error {
	for dir, quota := range r.raised {
		if err := r.Client.SetQuota(client.WithoutLinks(ctx), dir, quota); err != nil {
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

func (r *rehearsal) fillTrash(ctx context.Context) error {
	room, err := r.Client.Room(ctx, r.top)
	if err != nil {
		return err
	}
	quotas, exceeded, err := r.bookQuotas(ctx, room)
	if err != nil {
		return err
	}
	// FreeBytes counts garbage as free, but is also bounded by the quotas.
	free := min(max(room.ClusterBytes, room.FreeBytes), math.MaxInt64/2) - r.stored
	const consequence = "even without the trash; so it gives up no replaced file, and may not end"
	if exceeded != nil {
		r.warn(fmt.Sprintf("the quota of %s is too small for this restore, %s", exceeded.dir, consequence))
		return nil
	}
	if free < 0 {
		r.warn(fmt.Sprintf("the cluster lacks about %s for this restore, %s", health.Size(-free), consequence))
		return nil
	}
	if room.FreeBytes < room.QuotaBytes || room.ClusterBytes >= room.FreeBytes { // else the disks have more, and nobody says how much
		free -= r.largest + dfs.DefaultChunkSize
	}
	slices.SortFunc(r.replaced, func(a, b replaced) int {
		return cmp.Or(cmp.Compare(a.usage.Bytes, b.usage.Bytes), strings.Compare(a.name, b.name))
	})
	for _, file := range r.replaced {
		limits := quotas[path.Dir(file.name)]
		if i := slices.IndexFunc(limits, func(l *limit) bool { return !l.takes(file.usage) }); i >= 0 {
			r.skip(file, fmt.Sprintf("the quota of %s has no room for both", limits[i].dir))
			continue
		}
		if file.stored > max(free, 0) {
			r.skip(file, "the cluster has no space for both")
			continue
		}
		free -= file.stored
		for _, l := range limits {
			l.left = l.left.Plus(file.usage.Negated())
		}
	}
	return nil
}

// bookQuotas returns, for each directory that gets a file, what the quotas at and above it leave after
// all writes. Exceeded is one of them that the writes do not fit, or nil.
func (r *rehearsal) bookQuotas(ctx context.Context, room client.Room) (quotas map[string][]*limit, exceeded *limit, _ error) {
	quotas = make(map[string][]*limit)
	var all []*limit
	var limitsOf func(dir string) ([]*limit, error)
	limitsOf = func(dir string) (limits []*limit, err error) {
		if limits, known := quotas[dir]; known {
			return limits, nil
		}
		own, err := r.limitAt(ctx, dir, room)
		if err == nil && dir != "/" {
			limits, err = limitsOf(path.Dir(dir))
		}
		if own != nil {
			limits = append(slices.Clip(limits), own)
			all = append(all, own)
		}
		quotas[dir] = limits
		return limits, err
	}
	for _, dir := range slices.Sorted(maps.Keys(r.growth)) {
		limits, err := limitsOf(dir)
		if err != nil {
			return nil, nil, err
		}
		for _, l := range limits {
			l.left = l.left.Plus(r.growth[dir].Negated())
		}
	}
	for _, l := range all {
		if !l.takes(dfs.Usage{}) {
			return quotas, l, nil
		}
	}
	return quotas, nil, nil
}

// raises tells whether a new quota differs from the old one, and allows all that the old one does.
func raises(from, to client.Quota) bool {
	allows := func(from, to int64) bool { return to == 0 || from != 0 && to >= from }
	return from != to && allows(from.Bytes, to.Bytes) && allows(from.Raw, to.Raw) && allows(from.Files, to.Files)
}

// unlimited leaves room to add and subtract.
var unlimited = dfs.Usage{Bytes: math.MaxInt64 / 2, Raw: math.MaxInt64 / 2, Files: math.MaxInt64 / 2}

// limitAt returns nil for a directory without a quota. Where the key may not read the directory above
// the destination, room stands for all quotas from there on.
func (r *rehearsal) limitAt(ctx context.Context, dir string, room client.Room) (*limit, error) {
	usage, err := r.Client.Usage(ctx, dir)
	l := &limit{dir, unlimited}
	switch {
	case refused(err) && dir == path.Dir(r.top):
		l.dir = r.top
		l.left.Bytes = min(l.left.Bytes, room.QuotaBytes)
		l.left.Files = min(l.left.Files, room.QuotaFiles)
		return l, nil
	case refused(err) || dfs.CodeOf(err) == dfs.NotDirectory || dfs.CodeOf(err) == dfs.IsSymlink: // it is yet to be made
		return nil, nil
	case err != nil || usage.Quota == client.Quota{}:
		return nil, err
	}
	if archived, ok := r.quotas.Load(dir); ok && r.limited == "" && raises(usage.Quota, archived.(client.Quota)) {
		usage.Quota = archived.(client.Quota)
		r.raised[dir] = usage.Quota
	}
	if usage.Quota.Bytes > 0 {
		l.left.Bytes = usage.Quota.Bytes - usage.Bytes - usage.Trash.Bytes
	}
	if usage.Quota.Raw > 0 {
		l.left.Raw = usage.Quota.Raw - usage.Raw - usage.Trash.Raw
	}
	if usage.Quota.Files > 0 {
		l.left.Files = usage.Quota.Files - usage.Files - usage.Trash.Files
	}
	return l, nil
}
