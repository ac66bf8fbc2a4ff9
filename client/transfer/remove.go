package transfer

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// cleanupTimeout bounds the removal of a staged entry, which is also tried after an interruption.
const cleanupTimeout = 10 * time.Second

// replacement is a directory that takes the place of something else, or the other way round. It
// is built under a staging key, and put in place only when it is complete and deletion is safe.
type replacement struct {
	key, staged string      // where it belongs, and where it is built
	failed      atomic.Bool // some part of it could not be written
	inPlace     bool        // it has been swapped in

	mu    sync.Mutex
	begun bool   // the staging key exists
	steps []Step // reported only once it is in place
}

// hold records that an item of the replacement is written, and keeps its step for later.
func (p *replacement) hold(it *item, step Step) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.begun, p.steps = p.begun || it.key == p.key, append(p.steps, step)
}

// removeObsolete is the last phase of a run, and the only one that deletes.
func (r *run) removeObsolete(ctx context.Context, p *plan) {
	// What could not be read looks deleted, and what was renamed may have its last good copy here.
	safe := func() bool { return !r.unsafe || r.IgnoreErrors }
	if safe() {
		r.each(ctx, p.replacements, manySmall, func(ctx context.Context, it *item) error { return r.replace(ctx, it, p.files[it.key]) })
	}
	for _, it := range p.replacements {
		if it.replacement.begun && !it.replacement.inPlace {
			r.abandon(ctx, it.replacement.staged)
			r.fail(ctx, r.target.path(it.key), dfs.Errorf(dfs.Exists, "%s is not replaced, because something has failed", r.target.path(it.key)))
		}
	}
	if !safe() { // also if a replacement has just failed
		if len(p.surplus) > 0 && ctx.Err() == nil {
			r.notice(r.target.path(top), errors.New("nothing is deleted, because something has failed; --ignore-errors deletes all the same"))
		}
		return
	}
	for key := range r.protected { // each works only below entered directories, and these may hold surplus items
		if old := r.found[key]; old != nil && r.wanted[key] == nil {
			r.entered.Store(key, old)
		}
	}
	r.each(ctx, p.surplus, manySmall, func(ctx context.Context, old *item) (err error) {
		if r.DryRun {
			err = r.target.predictChange(ctx, nil, old)
		} else {
			err = r.target.remove(ctx, old.key)
		}
		if err == nil {
			r.deleted(old.key, p.files[old.key])
		}
		return err
	})
	r.removeLeftovers(ctx)
}

func (r *run) deleted(key string, files int64) {
	r.count(&r.summary.Deleted, files)
	r.report(Step{Action: Deleted, Path: r.target.path(key)})
}

// replace swaps a complete replacement in, and reports its steps. files is how many files that removes.
func (r *run) replace(ctx context.Context, it *item, files int64) error {
	p := it.replacement
	if !p.begun || p.failed.Load() {
		return nil
	}
	if !r.DryRun {
		if err := r.target.swap(ctx, p.staged, it, r.found[it.key]); err != nil {
			return err
		}
	}
	p.inPlace = true
	r.deleted(it.key, files)
	for _, step := range p.steps {
		r.report(step)
	}
	return nil
}

// prepareStaging is called before an item is written to a key. If that is a staging key, it
// removes what a killed run has left there; the scan has not looked beside the top.
func (r *run) prepareStaging(ctx context.Context, it *item, key string) error {
	if key == it.key || r.found[it.key] == nil { // not staged, or inside a staged directory
		return nil
	}
	// A key that may only add files could neither put the staged entry in place nor remove it.
	if err := r.target.denied(toStage, it.key); err != nil || r.leftovers[key] == nil && it.key != top {
		return err
	}
	return r.target.discard(ctx, key)
}

// abandon removes a staged entry that is not put in place.
func (r *run) abandon(ctx context.Context, staged string) {
	if !r.DryRun {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		_ = r.target.discard(ctx, staged) // the next run removes what stays
	}
}

// removeLeftovers removes the temporary entries of killed runs: with Delete all of them, and else
// those that were staged for an entry of the source.
func (r *run) removeLeftovers(ctx context.Context) {
	if len(r.leftovers) == 0 || r.DryRun {
		return
	}
	staged := make(map[string]bool)
	for key := range r.wanted {
		if key := stagingKey(r.target, key); r.leftovers[key] != nil {
			staged[key] = true
		}
	}
	r.each(ctx, slices.Collect(maps.Values(r.leftovers)), manySmall, func(ctx context.Context, old *item) error {
		switch {
		case staged[old.key]:
			return r.target.discard(ctx, old.key)
		case r.Delete:
			return r.target.remove(ctx, old.key)
		}
		return nil
	})
}
