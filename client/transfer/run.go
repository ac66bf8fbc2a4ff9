package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

const (
	smallFile = 256 << 10 // bytes
	manySmall = 128       // in flight at once: one batch fills while another travels
	manyLarge = 4         // files beyond smallFile in flight at once
)

// job is the copying of one file.
type job struct {
	*item
	to        string // the key in the target
	overwrite bool   // the target has an entry at the item's key
	replaced  *item  // the target's item that it replaces; nil for none
	progress  func(bytes int64)
}

// run is one transfer.
type run struct {
	Options
	reporter
	listing
	source       tree
	target       destination
	copy         func(context.Context, job) (moved int64, err error) // uploads, downloads or copies one regular file
	sharesChunks bool                                                // copy moves no bytes

	entered     sync.Map  // the directories that are ready: key to the *item that was there
	led         sync.Map  // the items with hard links that are up to date
	timesDenied sync.Once // for the notice that directories keep their times
}

func newRun(o Options, source tree, target destination, copy func(context.Context, job) (int64, error)) *run {
	return &run{Options: o, callback: o.Report, source: source, target: target, copy: copy}
}

// do runs the transfer: it scans both trees, plans, creates directories from the top down, copies files, makes hard
// links, deletes, and finally sets the metadata of directories from the bottom up.
func (r *run) do(ctx context.Context) (_ Summary, err error) {
	ctx, r.stop = context.WithCancelCause(ctx)
	defer r.stop(nil)
	if r.listing, err = scan(ctx, r.source, r.target, r.Options, &r.reporter); err != nil {
		return r.summary, err
	}
	p, err := r.plan(ctx)
	if err != nil {
		return r.summary, err
	}
	if target, isRemote := r.target.(*remote); isRemote {
		target.notice = r.notice
	}
	if r.Start != nil {
		r.Start(p.bytes)
	}
	for _, level := range p.directories {
		r.each(ctx, level, manySmall, r.enter)
	}
	small, large := manySmall, manyLarge
	if r.BandwidthLimit > 0 { // what is in flight at once is a burst
		// Four small files, and as many more as the limit allows in one second.
		small, large = int(min(manySmall, 4+r.BandwidthLimit/smallFile)), 1
	}
	var others sync.WaitGroup
	others.Go(func() { r.each(ctx, p.large, large, r.file) })
	r.each(ctx, p.small, small, r.file)
	others.Wait()
	r.each(ctx, p.lookalikes, 1, r.file)
	r.each(ctx, p.followers, small, r.follow)
	r.removeObsolete(ctx, p)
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

// each works on the items whose directory is ready. So nothing is written through a link, or
// below what has failed.
func (r *run) each(ctx context.Context, items []*item, workers int, work func(context.Context, *item) error) {
	r.parallel(ctx, items, workers, func(it *item) error {
		if _, ready := r.entered.Load(path.Dir(it.key)); !ready && it.key != top {
			return nil
		}
		err := work(ctx, it)
		if err != nil && it.replacement != nil {
			it.replacement.failed.Store(true)
		}
		r.fail(ctx, r.target.path(it.key), err)
		return err
	})
}

// counterpart returns the entry of the target that an item is written over, or nil, and the key
// that the item is written to.
func (r *run) counterpart(it *item) (old *item, key string) {
	if it.replacement != nil {
		return nil, it.replacement.staged + strings.TrimPrefix(it.key, it.replacement.key)
	}
	return r.found[it.key], it.key
}

// done reports a step, or holds it back until its replacement is in place.
func (r *run) done(it *item, action string, bytes int64) {
	step := Step{Action: action, Path: r.target.path(it.key), Bytes: bytes}
	if it.replacement != nil {
		it.replacement.hold(it, step)
	} else {
		r.report(step)
	}
}

// enter makes or prepares a directory in the target, and marks it as ready for its content.
func (r *run) enter(ctx context.Context, it *item) (err error) {
	old, key := r.counterpart(it)
	switch {
	case !r.DryRun:
		if err = r.prepareStaging(ctx, it, key); err == nil {
			err = r.target.enter(ctx, key, it, old)
		}
	case old == nil: // a dry run checks only directories that it would make
		err = r.target.predictChange(ctx, it, r.found[it.key])
	}
	if err != nil {
		return err
	}
	if r.entered.Store(it.key, old); old == nil {
		r.done(it, Made, 0)
	}
	return nil
}

// leave gives a directory its metadata and time, after its content is written.
func (r *run) leave(ctx context.Context, it *item) error {
	there, entered := r.entered.Load(it.key)
	if !entered || !r.Preserve || it.unlisted || it.replacement != nil && !it.replacement.inPlace {
		return nil
	}
	old := there.(*item)
	differs := old != nil && !r.target.stamped(it, old)
	switch {
	case differs && r.target.differences(it, old)&(posix.InMode|posix.InACL) == 0 && r.target.denied(toEdit, it.key) != nil:
		// Each new file changes the time of its directory, and a key that may add files should not fail for that.
		r.timesDenied.Do(func() {
			r.notice(r.target.path(top), fmt.Errorf("the times of directories in %s are not updated, because the key has no write grant on them; nor are their owners and extended attributes", r.target.path(top)))
		})
	case !r.DryRun:
		return r.target.leave(ctx, it, old)
	case differs: // in a dry run
		return r.target.predictStamp(ctx, old)
	}
	return nil
}

// mayBeSame compares what the scan already knows: type, size, link target and device.
func mayBeSame(it, old *item) bool {
	return old != nil && it.mode.Type() == old.mode.Type() && it.size == old.size && it.target == old.target && it.node == old.node
}

// forced tells whether a file is copied without comparing it.
func (r *run) forced(it *item) bool {
	// An item is parted if its counterpart is hard-linked to another file.
	return (r.IgnoreTimes && it.mode.IsRegular() || it.parted) && r.Existing != Refuse
}

// looksSame tells whether a file counts as unchanged by its size and time alone.
func (r *run) looksSame(it, old *item) bool {
	return mayBeSame(it, old) && !r.forced(it) && (it.size == 0 || !r.Checksum && it.mtime.Equal(old.mtime))
}

// same tells whether a file and its counterpart have the same content. It tries the cheap tests first: size and
// time, then the CRC, then the chunk IDs, and only then the SHA-256.
func (r *run) same(ctx context.Context, it, old *item) (bool, error) {
	if same := r.looksSame(it, old); same || !mayBeSame(it, old) || r.forced(it) {
		return same, nil
	}
	a, err := r.source.fingerprint(ctx, it.key)
	if err != nil {
		return false, err
	}
	b, err := r.target.fingerprint(ctx, it.key)
	switch {
	case err != nil || a.crc != b.crc:
		return false, r.unlessReplaceable(err)
	case a.chunks != "" && a.chunks == b.chunks:
		return true, nil
	case a.sha256 == "":
		if a.sha256, err = r.source.sha256(ctx, it.key); err != nil {
			return false, err
		}
	}
	if b.sha256 == "" {
		b.sha256, err = r.target.sha256(ctx, it.key)
	}
	return a.sha256 == b.sha256, r.unlessReplaceable(err)
}

// unlessReplaceable drops the error of a copy that cannot be read, if a new one may replace it.
func (r *run) unlessReplaceable(err error) error {
	if r.Existing != Refuse {
		return nil
	}
	return err
}

// meter returns the progress callback for an item. Its calls together report at most the item's size.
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

// file brings a file or a link up to date.
func (r *run) file(ctx context.Context, it *item) error {
	progress := r.meter(it)
	defer progress(it.size) // whatever was not copied counts as dealt with
	err := r.update(ctx, it, progress)
	if err != nil && ctx.Err() == nil && r.source.vanished(ctx, it.key, err) {
		r.noticeVanished(r.source.path(it.key))
		return nil
	}
	if (err == nil || errors.Is(err, posix.ErrNotKept)) && it.linked {
		r.led.Store(it, nil) // its other names can now be linked to it
	}
	return err
}

// cannotStage tells whether the rights are missing to write a file beside its path, and to rename it there.
func cannotStage(target destination, key string) bool {
	return target.denied(toStage, stagingKey(target, key)) != nil || target.denied(toStage, key) != nil
}

// update skips, restamps or copies one file or link. A file that cannot simply be overwritten is written to a
// staging key and then swapped in.
func (r *run) update(ctx context.Context, it *item, progress func(int64)) error {
	old, key := r.counterpart(it)
	if old != nil && (r.Existing == Skip || r.Existing == IfNewer && !it.mtime.After(old.mtime)) {
		r.count(&r.summary.Skipped, 1)
		return nil
	}
	switch same, err := r.same(ctx, it, old); {
	case err != nil:
		return err
	case same:
		return r.restamp(ctx, it, old)
	case old != nil && r.Existing == Refuse:
		return dfs.Errorf(dfs.Exists, "%s exists with other content; say whether to overwrite it or to skip it", r.target.path(it.key))
	}
	if old != nil && !r.target.overwrites(it, old) {
		key = stagingKey(r.target, it.key)
		if cannotStage(r.target, it.key) && r.target.denied(toOverwrite, it.key) == nil {
			key = it.key
			r.notice(r.target.path(key), fmt.Errorf("the previous version of %s skips the trash, because the key may not rename files in its directory", r.target.path(key)))
		}
	}
	moved, err := r.putWithinQuota(ctx, job{it, key, r.found[it.key] != nil, old, progress})
	var notKept error // the file is copied, but without some of its metadata
	if errors.Is(err, posix.ErrNotKept) {
		notKept, err = err, nil
	}
	if old == nil && client.CodeOf(err) == client.ErrExists && r.target.denied(toStage, key) != nil {
		err = &dfs.Error{Code: dfs.Exists, Message: r.target.path(key) + " exists; the key needs a read grant to compare it, and a write grant to replace it", Cause: err}
	}
	if it.copied = err == nil; it.copied {
		r.done(it, Copied, moved)
	}
	return cmp.Or(err, notKept)
}

// restamp gives a file whose content is up to date its metadata and time.
func (r *run) restamp(ctx context.Context, it, old *item) error {
	if r.Preserve && !r.target.stamped(it, old) {
		var err error
		if r.DryRun {
			err = r.target.predictStamp(ctx, old)
		} else {
			err = r.target.stamp(ctx, it, old)
		}
		if err != nil {
			return err
		}
		r.done(it, Updated, 0)
	}
	r.count(&r.summary.Skipped, 1)
	return nil
}

// write writes the item of a job to j.to, and returns the bytes that have moved. A dry run only predicts both.
func (r *run) write(ctx context.Context, j job) (moved int64, err error) {
	if r.DryRun {
		if j.mode.IsRegular() {
			err = r.source.predictRead(j.key)
		}
		if err == nil {
			err = r.target.predictChange(ctx, j.item, r.found[j.key])
		}
		if r.sharesChunks {
			return 0, err
		}
		return j.size, err
	}
	if err := r.prepareStaging(ctx, j.item, j.to); err != nil {
		return 0, err
	}
	if !j.mode.IsRegular() {
		return 0, r.target.create(ctx, j.to, j.item, j.overwrite)
	}
	return r.copy(ctx, j)
}
