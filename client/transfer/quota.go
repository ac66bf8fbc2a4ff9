package transfer

import (
	"cmp"
	"context"
	"errors"
	"path"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/undelete"
	"github.com/dfs-go/dfs-go/internal/localfs/posix"
)

// allWriters is the weight in remote.writers of a write that must run alone. Other writes have the weight 1.
const allWriters = 1 << 30

func overQuota(err error) bool { return client.CodeOf(err) == client.ErrOverQuota }

func (j job) staged() bool { return j.replaced != nil && j.to != j.key }

// put writes a file, and moves it from its staging key to its place if it has one. An error
// with posix.ErrNotKept leaves it in place.
func (r *run) put(ctx context.Context, j job) (moved int64, err error) {
	moved, err = r.write(ctx, j)
	if err != nil && !errors.Is(err, posix.ErrNotKept) || !j.staged() || r.DryRun {
		return moved, err
	}
	if err := r.target.swap(ctx, j.to, j.item, j.replaced); err != nil {
		r.abandon(ctx, j.to)
		return moved, err
	}
	return moved, err
}

// putWithinQuota is put with a fallback for a nearly full quota, which counts both a staged file and the file that
// it is to replace. If the quota refuses the write, it waits until no other write runs, and tries again alone. If
// there is still no space for both versions, it moves the old file to the trash first and writes straight to its
// path.
func (r *run) putWithinQuota(ctx context.Context, j job) (moved int64, err error) {
	t, isRemote := r.target.(*remote)
	if !isRemote || r.DryRun || r.Permanent {
		return r.put(ctx, j)
	}
	if err := t.writers.Acquire(ctx, 1); err != nil {
		return 0, err
	}
	moved, rejection := r.put(ctx, j)
	t.writers.Release(1)
	if !overQuota(rejection) {
		return moved, rejection
	}

	if err := t.writers.Acquire(ctx, allWriters); err != nil {
		return 0, err
	}
	defer t.writers.Release(allWriters)
	name, err := t.realPath(j.key)
	if err != nil {
		return 0, err
	}
	if err := t.c.Preflight(ctx).Put(name, t.amountOf(j.item), false); err != nil {
		return 0, err
	}
	if !j.staged() || !overQuota(t.c.Preflight(ctx).Put(path.Join(path.Dir(name), path.Base(t.path(j.to))), t.amountOf(j.item), false)) {
		return r.put(ctx, j)
	}
	j.to, j.overwrite = j.key, false
	var notKept error
	err = undelete.Displace(ctx, t.c, name, func() (err error) {
		if moved, err = r.put(ctx, j); errors.Is(err, posix.ErrNotKept) {
			notKept, err = err, nil
		}
		return err
	})
	return moved, cmp.Or(err, notKept)
}

func (t *remote) amountOf(it *item) client.Amount {
	return client.Amount{Bytes: it.size, Raw: it.size * int64(cmp.Or(it.replication, t.replication)), Files: 1}
}
