package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/text/unicode/norm"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	smallFile = 256 << 10 // bytes
	manySmall = 128       // under way at once: one batch fills while another travels
	manyLarge = 4
	top       = "." // the key of the tree itself
)

// item is a file, a link or a directory in a tree.
type item struct {
	key           string // its path within the tree
	mode          fs.FileMode
	noMode        bool // no permissions are stored, so those in mode are made up
	size          int64
	mtime         time.Time
	target        string            // of a link
	stored        client.Attributes // in a cluster
	device, inode uint64            // of a local file
}

func (it *item) attributes(preserve bool) (client.Attributes, error) {
	if !preserve {
		return client.Attributes{}, nil
	}
	all := maps.Collect(it.stored.All())
	delete(all, dfs.AttrTarget)
	if all[dfs.AttrMTime] = dfs.FormatTime(it.mtime); !it.noMode {
		all[dfs.AttrMode] = strconv.FormatUint(uint64(it.mode.Perm()), 8)
	}
	return client.NewAttributes(all)
}

func (it *item) stampedLike(old *item) bool {
	for name, value := range it.stored.All() {
		if has, _ := old.stored.Get(name); has != value && old.inode == 0 { // only a cluster keeps them
			return false
		}
	}
	return it.mtime.Equal(old.mtime) && (it.noMode || it.mode == old.mode)
}

// tree is one side of a transfer.
type tree interface {
	path(key string) string
	// scan visits the top and all below it, a directory before what is in it, and that only if
	// visit accepts it. It tells failed of what it cannot read. Errors: fs.ErrNotExist for the top.
	scan(ctx context.Context, follow bool, visit func(*item) bool, failed func(key string, err error)) error
	checksum(ctx context.Context, key string) (uint32, error)
	// enter gets a directory ready for its files, and leave gives it its permissions and its
	// time afterwards. Old is nil when it was missing.
	enter(ctx context.Context, it, old *item, preserve bool) error
	leave(ctx context.Context, it, old *item) error
	link(ctx context.Context, it, old *item, preserve bool) error
	stamp(ctx context.Context, it *item) error
	remove(ctx context.Context, key string) error
}

// run is one transfer.
type run struct {
	Options
	source, target tree
	move           func(ctx context.Context, it, old *item, progress func(int64)) (moved int64, err error)

	// What the scans have found does not change afterwards.
	wanted, found map[string]*item
	sheltering    map[string]bool // directories of the target that hold something that is left out
	unread        bool            // a part of the source

	stop    context.CancelCauseFunc
	entered sync.Map   // the directories that are ready: key to the *item that was there
	mu      sync.Mutex // held for the callbacks and the summary
	summary Summary
}

func (r *run) do(ctx context.Context) (Summary, error) {
	ctx, r.stop = context.WithCancelCause(ctx)
	defer r.stop(nil)
	if err := r.scan(ctx); err != nil {
		return r.summary, err
	}
	p := r.plan()
	if r.Start != nil {
		r.Start(p.bytes)
	}
	for _, level := range p.directories {
		r.each(ctx, level, manySmall, r.enter)
	}
	var large sync.WaitGroup
	large.Go(func() { r.each(ctx, p.large, manyLarge, r.file) })
	r.each(ctx, p.small, manySmall, r.file)
	large.Wait()
	r.each(ctx, p.lookalikes, 1, r.file)
	if r.Delete {
		r.deleteSurplus(ctx)
	}
	for _, level := range slices.Backward(p.directories) {
		r.each(ctx, level, manySmall, r.leave)
	}
	switch {
	case ctx.Err() != nil:
		return r.summary, dfs.Errorf(dfs.Unavailable, "the transfer has stopped, and goes on when you run it again: %w", context.Cause(ctx))
	case r.summary.Failed > 0:
		return r.summary, ErrIncomplete
	}
	return r.summary, nil
}

func (r *run) scan(ctx context.Context) error {
	if err := r.Check(); err != nil {
		return err
	}
	r.wanted, r.found, r.sheltering = make(map[string]*item), make(map[string]*item), make(map[string]bool)
	err := r.source.scan(ctx, !r.SourceAsIs, func(it *item) bool {
		if r.leavesOut(r.source, it) || it.key != top && client.IsPartial(it.key) {
			return false
		}
		r.wanted[it.key] = it
		return true
	}, func(key string, err error) {
		r.unread = true
		r.fail(ctx, r.source.path(key), err)
	})
	if err != nil {
		return err
	}
	err = r.target.scan(ctx, !r.TargetAsIs && r.wanted[top] != nil && r.wanted[top].mode.IsDir(), func(it *item) bool {
		if r.wanted[it.key] == nil && r.leavesOut(r.target, it) {
			for key := it.key; key != top; key = path.Dir(key) {
				r.sheltering[path.Dir(key)] = true
			}
			return false
		}
		r.found[it.key] = it
		return r.Delete || r.wanted[it.key] != nil
	}, func(key string, err error) { r.fail(ctx, r.target.path(key), err) })
	switch it, old := r.wanted[top], r.found[top]; {
	case old == nil && errors.Is(err, fs.ErrNotExist):
		return nil
	case it != nil && old != nil && it.mode.IsDir() != old.mode.IsDir():
		return dfs.Errorf(dfs.Invalid, "of %s and %s one is a directory and the other is not; name two of a kind", r.source.path(top), r.target.path(top))
	}
	return err
}

func (r *run) leavesOut(t tree, it *item) bool {
	if it.key == top {
		return !it.mode.IsDir() && r.omits(path.Base(t.path(top)), false)
	}
	return r.omits(it.key, it.mode.IsDir())
}

// plan is the source in the order of the work.
type plan struct {
	directories  [][]*item // by depth
	small, large []*item
	lookalikes   []*item // come last: a local file system may take one for its twin
	bytes        int64
}

func (r *run) plan() (p plan) {
	for _, key := range slices.Sorted(maps.Keys(r.wanted)) {
		it, composed := r.wanted[key], norm.NFC.String(key)
		twin := composed != key && r.wanted[composed] != nil
		if twin {
			r.report(Step{Action: Noticed, Path: r.source.path(key), Err: fmt.Errorf("%+q and %+q differ only in their Unicode form; they stay two names here, but some file systems take them for one", key, composed)})
		}
		switch {
		case it.mode.IsDir():
			depth := 0
			if key != top {
				depth = 1 + strings.Count(key, "/")
			}
			for len(p.directories) <= depth {
				p.directories = append(p.directories, nil)
			}
			p.directories[depth] = append(p.directories[depth], it)
		case twin:
			p.lookalikes = append(p.lookalikes, it)
		case it.size > smallFile:
			p.large = append(p.large, it)
		default:
			p.small = append(p.small, it)
		}
		if !r.looksSame(it, r.found[key]) {
			p.bytes += it.size
		}
	}
	return p
}

// each works on the items whose directory is ready. So nothing is written through a link, or
// below what has failed. When nobody answers any more, the run stops.
func (r *run) each(ctx context.Context, items []*item, workers int, work func(context.Context, *item) error) {
	var next, silences atomic.Int64 // the latter in a row
	var all sync.WaitGroup
	for range min(workers, len(items)) {
		all.Go(func() {
			for i := next.Add(1); i <= int64(len(items)) && ctx.Err() == nil; i = next.Add(1) {
				it := items[i-1]
				if _, ready := r.entered.Load(path.Dir(it.key)); ready || it.key == top {
					err := work(ctx, it)
					if r.fail(ctx, r.target.path(it.key), err); !unanswered(err) {
						silences.Store(0)
					} else if silences.Add(1) >= 2*int64(workers) {
						r.stop(err)
					}
				}
			}
		})
	}
	all.Wait()
}

func unanswered(err error) bool {
	return slices.Contains([]client.Code{client.ErrUnavailable, client.ErrTimeout, client.ErrUnknownOutcome}, client.CodeOf(err))
}

// fail reports an error, unless it is nil, and stops the run when all other files would meet it, too.
func (r *run) fail(ctx context.Context, where string, err error) {
	if err == nil || ctx.Err() != nil {
		return
	}
	switch client.CodeOf(err) {
	case client.ErrNoSpace, client.ErrUnauthenticated:
		r.stop(err)
	}
	r.report(Step{Action: Failed, Path: where, Err: err})
}

func (r *run) report(step Step) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch step.Action {
	case Copied:
		r.summary.Copied++
		r.summary.Bytes += step.Bytes
	case Failed:
		r.summary.Failed++
	}
	if r.Report != nil {
		r.Report(step)
	}
}

func (r *run) count(counter *int64, n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	*counter += n
}

// act does something to the target, unless this is a dry run, and reports it.
func (r *run) act(action, key string, do func() error) error {
	if !r.DryRun {
		if err := do(); err != nil {
			return err
		}
	}
	r.report(Step{Action: action, Path: r.target.path(key)})
	return nil
}

// counterpart returns what the target has for an item, or nil. A directory in the place of
// something else, or the other way round, has to be deleted first.
func (r *run) counterpart(ctx context.Context, it *item) (*item, error) {
	old := r.found[it.key]
	switch {
	case old == nil || old.mode.IsDir() == it.mode.IsDir():
		return old, nil
	case !r.Delete || r.Existing != Overwrite || r.unread || r.sheltering[it.key] || r.leavesOut(r.target, old):
		return nil, dfs.Errorf(dfs.Exists, "%s is in the way: only one side has a directory there; remove it first", r.target.path(it.key))
	}
	r.count(&r.summary.Deleted, 1)
	return nil, r.act(Deleted, it.key, func() error { return r.target.remove(ctx, it.key) })
}

func (r *run) enter(ctx context.Context, it *item) error {
	old, err := r.counterpart(ctx, it)
	if err == nil && !r.DryRun {
		err = r.target.enter(ctx, it, old, r.Preserve)
	}
	if err != nil {
		return err
	}
	if r.entered.Store(it.key, old); old == nil {
		r.report(Step{Action: Made, Path: r.target.path(it.key)})
	}
	return nil
}

func (r *run) leave(ctx context.Context, it *item) error {
	if old, entered := r.entered.Load(it.key); entered && r.Preserve && !r.DryRun {
		return r.target.leave(ctx, it, old.(*item))
	}
	return nil
}

// mayBeSame compares what costs nothing.
func mayBeSame(it, old *item) bool {
	return old != nil && it.mode.Type() == old.mode.Type() && it.size == old.size && it.target == old.target
}

func (r *run) looksSame(it, old *item) bool {
	return mayBeSame(it, old) && (it.size == 0 || !r.Checksum && it.mtime.Equal(old.mtime))
}

func (r *run) same(ctx context.Context, it, old *item) (bool, error) {
	if r.looksSame(it, old) || !mayBeSame(it, old) {
		return mayBeSame(it, old), nil
	}
	a, errSource := r.source.checksum(ctx, it.key)
	b, errTarget := r.target.checksum(ctx, it.key)
	return a == b, cmp.Or(errSource, errTarget)
}

// meter returns what tells the progress of an item. All calls together tell its size at most.
func (r *run) meter(it *item) func(int64) {
	left := it.size
	if r.Progress == nil || r.looksSame(it, r.found[it.key]) {
		return func(int64) {}
	}
	return func(bytes int64) {
		r.mu.Lock()
		defer r.mu.Unlock()
		bytes = min(bytes, left)
		left -= bytes
		r.Progress(bytes)
	}
}

func (r *run) file(ctx context.Context, it *item) error {
	progress := r.meter(it)
	defer progress(it.size)
	if it.mode.Type()&^fs.ModeSymlink != 0 {
		return dfs.Errorf(dfs.Invalid, "%s is a device, a socket or a named pipe, and cannot be stored; exclude it", r.source.path(it.key))
	}
	old, err := r.counterpart(ctx, it)
	if err != nil {
		return err
	}
	if old != nil && (r.Existing == Skip || r.Existing == IfNewer && !it.mtime.After(old.mtime)) {
		r.count(&r.summary.Skipped, 1)
		return nil
	}
	switch same, err := r.same(ctx, it, old); {
	case err != nil:
		return err
	case same:
		if r.count(&r.summary.Skipped, 1); !r.Preserve || it.stampedLike(old) {
			return nil
		}
		return r.act(Updated, it.key, func() error { return r.target.stamp(ctx, it) })
	case old != nil && r.Existing == Refuse:
		return dfs.Errorf(dfs.Exists, "%s exists with other content; say whether to overwrite it or to skip it", r.target.path(it.key))
	case it.target != "":
		return r.act(Copied, it.key, func() error { return r.target.link(ctx, it, old, r.Preserve) })
	}
	moved := it.size
	if !r.DryRun {
		moved, err = r.move(ctx, it, old, progress)
	}
	if err == nil {
		r.report(Step{Action: Copied, Path: r.target.path(it.key), Bytes: moved})
	}
	return err
}

// deleteSurplus deletes what the source does not have. A directory goes as one, so that it comes
// back from the trash as one.
func (r *run) deleteSurplus(ctx context.Context) {
	if r.summary.Failed > 0 { // what could not be read looks deleted, and what was renamed may have its last good copy here
		r.report(Step{Action: Noticed, Path: r.target.path(top), Err: errors.New("nothing is deleted, because something has failed")})
		return
	}
	goes := func(key string) bool { return key != top && r.wanted[key] == nil && !r.sheltering[key] }
	var surplus []*item
	files := make(map[string]int64) // that go with each of those
	for key, it := range r.found {
		if r.sheltering[key] && r.wanted[key] == nil {
			r.entered.Store(key, it)
		}
		if !goes(key) || client.IsPartial(key) {
			continue
		}
		for goes(path.Dir(key)) {
			key = path.Dir(key)
		}
		if key == it.key {
			surplus = append(surplus, it)
		}
		if !it.mode.IsDir() {
			files[key]++
		}
	}
	r.each(ctx, surplus, manySmall, func(ctx context.Context, it *item) error {
		if err := r.act(Deleted, it.key, func() error { return r.target.remove(ctx, it.key) }); err != nil {
			return err
		}
		r.count(&r.summary.Deleted, files[it.key])
		return nil
	})
}
