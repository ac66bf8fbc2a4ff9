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
	if it.key == p.key {
		p.begun = true
	}
	p.steps = append(p.steps, step)
}

// removeObsolete swaps the replacements in, and deletes the surplus items and the leftovers of killed runs. It is the
// only phase of a run that deletes.
func (r *run) removeObsolete(ctx context.Context, p *plan) {
	// Deleting is unsafe after a failure: a source entry that could not be read looks deleted, and the old name of a
	// renamed file may be its last good copy.
	safe := func() bool { return !r.unsafeToDelete || r.IgnoreErrors }
	if safe() {
		r.forEachReady(ctx, p.replacements, manySmall, func(ctx context.Context, it *item) error {
			return r.replace(ctx, it, p.removedFiles[it.key])
		})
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
	// A protected directory that the source lacks was never entered, but may hold surplus items. Mark it as entered, or
	// forEachReady would skip those items.
	for key := range r.protected {
		if old := r.inTarget[key]; old != nil && r.inSource[key] == nil {
			r.entered.Store(key, old)
		}
	}
	r.forEachReady(ctx, p.surplus, manySmall, func(ctx context.Context, old *item) (err error) {
		if r.DryRun {
			err = r.target.predictChange(ctx, nil, old)
		} else {
			err = r.target.remove(ctx, old.key)
		}
		if err == nil {
			r.deleted(old.key, p.removedFiles[old.key])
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
		if err := r.target.swap(ctx, p.staged, it, r.inTarget[it.key]); err != nil {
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

// prepareStaging is called before an item is written to a key. If that is a staging key, it checks the caller's rights,
// and removes what a killed run has left there.
func (r *run) prepareStaging(ctx context.Context, it *item, key string) error {
	if key == it.key || r.inTarget[it.key] == nil { // not staged, or inside a staged directory
		return nil
	}
	// A caller who may only add files could neither put the staged entry in place nor remove it.
	if err := r.target.denied(toStage, it.key); err != nil {
		return err
	}
	// The staging key of the top lies outside the tree, where the scan has not looked for leftovers.
	if r.leftovers[key] != nil || it.key == top {
		return r.target.discard(ctx, key)
	}
	return nil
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
	for key := range r.inSource {
		if staging := stagingKey(r.target, key); r.leftovers[staging] != nil {
			staged[staging] = true
		}
	}
	r.forEachReady(ctx, slices.Collect(maps.Values(r.leftovers)), manySmall, func(ctx context.Context, old *item) error {
		switch {
		case staged[old.key]:
			return r.target.discard(ctx, old.key)
		case r.Delete:
			return r.target.remove(ctx, old.key)
		}
		return nil
	})
}
