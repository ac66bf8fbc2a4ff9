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

// staged tells whether the job writes to a staging key, from which the file has to be swapped in.
func (j job) staged() bool { return j.replaced != nil && j.to != j.key }

// put writes a file, and moves it from its staging key to its place if it has one. With the error
// posix.ErrNotKept, the file is in its place all the same.
func (r *run) put(ctx context.Context, j job) (moved int64, err error) {
	moved, err = r.write(ctx, j)
	if !contentWritten(err) || !j.staged() || r.DryRun {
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
	checkPut := func(name string) error {
		const permanent = false
		return t.c.Preflight(ctx).Put(name, t.amountOf(j.item), permanent)
	}
	if err := checkPut(name); err != nil { // the file does not fit even in the place of the old version
		return 0, err
	}
	stagedName := path.Join(path.Dir(name), path.Base(t.path(j.to)))
	mustDisplace := j.staged() && overQuota(checkPut(stagedName))
	if !mustDisplace {
		return r.put(ctx, j)
	}
	j.to = j.key
	j.overwrite = false // Displace frees the path
	var notKept error   // hidden from Displace, which would otherwise try to bring the old file back
	err = undelete.Displace(ctx, t.c, name, func() (err error) {
		moved, err = r.put(ctx, j)
		if errors.Is(err, posix.ErrNotKept) {
			notKept, err = err, nil
		}
		return err
	})
	return moved, cmp.Or(err, notKept)
}

// amountOf returns what the copy of a file counts in a quota.
func (t *remote) amountOf(it *item) client.Amount {
	replication := cmp.Or(it.replication, t.replication)
	return client.Amount{Bytes: it.size, Raw: it.size * int64(replication), Files: 1}
}
