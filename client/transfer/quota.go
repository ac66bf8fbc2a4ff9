package transfer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iolock"
	"github.com/dfs-go/dfs-go/internal/localfs/escape"
)

// What a transfer replaces or deletes goes to the trash, which counts toward quotas. So that a job
// under a quota can run for ever, a file that does not fit purges the oldest of what earlier
// transfers have put there. What this one has replaced stays: it may be the last good copy of a source
// that ransomware has encrypted. Only the one file that a transfer replaces, such as a nightly dump,
// may then take the place of its previous version. Nothing is purged for a file that would not fit
// even then.

// maxFruitlessTries bounds the tries of one file that purge nothing. The space that it was promised
// may go to another writer.
const maxFruitlessTries = 3

// relief is what lets a file fit its quotas.
type relief struct {
	purge   []client.Trashed
	inPlace bool // the previous version skips the trash
}

func overQuota(err error) bool { return client.CodeOf(err) == client.ErrOverQuota }

func skipsTrashForQuota(name string) error {
	return fmt.Errorf("the previous version of %s skips the trash, because the quota has no space for both", name)
}

// writeWithinQuota is write that makes room. The job may end up without its staging key.
func (r *run) writeWithinQuota(ctx context.Context, j *job) (int64, error) {
	moved, err := r.write(ctx, *j)
	target, isRemote := r.target.(*remote)
	if !overQuota(err) || !isRemote || r.Permanent {
		return moved, err
	}
	target.quota.Lock()
	defer target.quota.Unlock()
	if r.DryRun {
		return moved, target.predictRelief(ctx, j.item, &r.reporter)
	}
	name := target.path(j.key)
	for fruitless := 0; overQuota(err) && fruitless < maxFruitlessTries; {
		plan, failure := target.planRelief(ctx, j.item)
		if overQuota(failure) {
			break
		} else if failure != nil {
			return 0, failure
		}
		for _, item := range plan.purge {
			if err := target.c.EmptyTrash(ctx, item.ID); err != nil {
				return 0, err
			}
			r.notice(item.Path, fmt.Errorf("purged an earlier %s from the trash, where a sync had put it, so that %s fits the quota", item.Path, name))
		}
		if len(plan.purge) == 0 {
			fruitless++
		}
		if plan.inPlace {
			j.to = j.key
		}
		moved, err = r.write(ctx, *j)
		if err == nil && plan.inPlace {
			r.notice(name, skipsTrashForQuota(name))
		}
	}
	return moved, err
}

// quotaState is held by the one file that makes room at a time.
type quotaState struct {
	iolock.Mutex
	spent map[string]client.Amount // of each item in the trash, by a dry run

	// These need no lock.
	trashed sync.Map // the keys that this transfer has moved to the trash
	lone    *item    // the only file that it replaces, or nil; set with the plan
}

// loneReplacement returns the only file that seems to have changed, or nil.
func (r *run) loneReplacement() (lone *item) {
	for key, it := range r.wanted {
		old := r.found[key]
		if old == nil || it.mode.IsDir() || mayBeSame(it, old) && it.mtime.Equal(old.mtime) && len(r.wanted) > 1 {
			continue
		}
		if lone != nil {
			return nil
		}
		lone = it
	}
	return lone
}

// maySkipTrash tells whether the previous version of an item may be given up for it.
func (t *remote) maySkipTrash(it *item) bool { return it == t.quota.lone && it.replacement == nil }

// purgeable returns what earlier transfers have put into the trash below a directory, the oldest first.
func (t *remote) purgeable(ctx context.Context, scope string) (items []client.Trashed, _ error) {
	root, err := t.realRoot()
	if err != nil {
		return nil, err
	}
	newest := make(map[string]string) // IDs by path
	for item, err := range t.c.Trash(ctx, scope, false) {
		if err != nil {
			return nil, err
		}
		if item.Expendable && item.Snapshots == 0 {
			items = append(items, item)
			newest[item.Path] = item.ID
		}
	}
	return slices.DeleteFunc(items, func(item client.Trashed) bool {
		_, own := t.quota.trashed.Load(path.Join(top, strings.TrimPrefix(item.Path, root)))
		return own && newest[item.Path] == item.ID
	}), nil
}

func (t *remote) amountOf(it *item, bytes, files int64) client.Amount {
	return client.Amount{Bytes: bytes, Raw: bytes * int64(cmp.Or(it.replication, t.replication)), Files: files}
}

// planRelief returns the least that makes an item fit, or the quota's refusal.
func (t *remote) planRelief(ctx context.Context, it *item) (plan relief, _ error) {
	name, scope, err := t.quotaScope(ctx, it)
	if err != nil {
		return plan, err
	}
	bytes, files := it.size, int64(1) // that still need room
	fits := func() error { return t.c.Preflight(ctx).Put(name, t.amountOf(it, bytes, files), plan.inPlace) }
	items, err := t.purgeable(ctx, scope)
	if err != nil {
		return plan, err
	}
	refusal := fits()
	for _, item := range items {
		if !overQuota(refusal) {
			break
		}
		plan.purge = append(plan.purge, item)
		bytes = max(0, bytes-item.Bytes)
		files = max(0, files-item.Files)
		refusal = fits()
	}
	if !overQuota(refusal) || !t.maySkipTrash(it) {
		return plan, refusal
	}
	plan.inPlace = true
	return plan, fits()
}

// predictRelief is for a dry run, in which each byte in the trash makes room only once.
func (t *remote) predictRelief(ctx context.Context, it *item, r *reporter) error {
	name, scope, err := t.quotaScope(ctx, it)
	if err != nil {
		return err
	}
	if t.quota.spent == nil {
		t.quota.spent = make(map[string]client.Amount)
	}
	bytes, files := it.size, int64(1)
	items, err := t.purgeable(ctx, scope)
	if err != nil {
		return err
	}
	for _, item := range items {
		spent := t.quota.spent[item.ID]
		moreBytes := min(bytes, item.Bytes-spent.Bytes)
		moreFiles := min(files, item.Files-spent.Files)
		t.quota.spent[item.ID] = client.Amount{Bytes: spent.Bytes + moreBytes, Files: spent.Files + moreFiles}
		bytes -= moreBytes
		files -= moreFiles
	}
	amount := t.amountOf(it, bytes, files)
	err = t.preflight.Put(name, amount, false)
	inPlace := overQuota(err) && t.maySkipTrash(it)
	if inPlace {
		err = t.preflight.Put(name, amount, true)
	}
	if err != nil {
		return err
	}
	if len(items) > 0 {
		r.notice(name, fmt.Errorf("%s fits the quota only if files that a sync has put into the trash are purged", name))
	}
	if inPlace {
		r.notice(name, skipsTrashForQuota(name))
	}
	return nil
}

// quotaScope returns the real path of an item, and the directory whose trash can make room for it:
// the lowest of the tree whose quota is in the way, or else the whole tree.
func (t *remote) quotaScope(ctx context.Context, it *item) (name, scope string, _ error) {
	root, err := t.realRoot()
	if err != nil {
		return "", "", err
	}
	name = path.Join(root, escape.Path(it.key))
	for key := path.Dir(it.key); key != top; key = path.Dir(key) {
		u, err := t.c.Usage(ctx, path.Join(root, escape.Path(key)))
		if err != nil && !isMissing(err) && !errors.Is(err, fs.ErrPermission) {
			return "", "", err
		}
		used := dfs.Usage(u.Amount).Plus(dfs.Usage(u.Trash))
		if unit, _, _ := dfs.Quota(u.Quota).Exceeded(used, dfs.Usage(t.amountOf(it, it.size, 1))); unit != "" {
			return name, path.Join(root, escape.Path(key)), nil
		}
	}
	return name, root, nil
}
