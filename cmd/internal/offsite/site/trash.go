package site

import (
	"context"
	"fmt"
	"math"
	"path"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite"
	"github.com/dfs-go/dfs-go/cmd/internal/offsite/archive"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// What Force replaces goes to the trash, which takes space and counts toward quotas. But the trash
// never makes a restore fail. An entry that does not fit takes these steps, each with a warning:
//
//  1. It purges what earlier restores and syncs have put into the trash.
//  2. It replaces its own predecessor for good.
//  3. It purges what this restore has put there.
//
// Nothing is purged for an entry that would not fit even then.

// allWriters is the weight of the one writer that makes room. The others have 1.
const allWriters = 1 << 30

// placement is an entry on its way to its name.
type placement struct {
	entry *archive.Entry
	name  string
	how   offsite.Replacing
	write func(name string, replace bool) error

	skipped string // why the predecessor skips the trash; "" if it does not
}

func lacksRoom(err error) bool {
	code := dfs.CodeOf(err)
	return code == dfs.OverQuota || code == dfs.NoSpace
}

// warnOfQuota is for a dry run, which cannot tell which entries will fit.
func (d *Destination) warnOfQuota(ctx context.Context, top *archive.Entry) {
	dir := d.Path
	if top.Type != archive.Directory {
		dir = path.Dir(dir)
	}
	room, err := d.Client.Room(ctx, dir)
	if err != nil { // a directory that is missing has nothing to replace, and other errors end the run at its next request
		return
	}
	if room.QuotaBytes < math.MaxInt64 || room.QuotaFiles < math.MaxInt64 {
		d.Warn(fmt.Sprintf("%.300q has a quota; a file that is replaced is deleted for good if the trash has no room for it", dir))
	}
}

// put has write make an entry, at its own name or at one from which it is then moved there.
func (d *Destination) put(ctx context.Context, e *archive.Entry, how offsite.Replacing, write func(name string, replace bool) error) error {
	p := &placement{entry: e, name: path.Join(d.Path, e.Path), how: how, write: write}
	if !d.Force || d.empty {
		return write(p.name, how != offsite.Keep)
	}
	if err := d.writers.Acquire(ctx, 1); err != nil {
		return err
	}
	err := d.try(ctx, p)
	d.writers.Release(1)
	if lacksRoom(err) {
		err = d.tryWithRoom(ctx, p)
	}
	if err == nil && p.skipped != "" {
		d.Warn(fmt.Sprintf("the previous %.300q has skipped the trash: %s", p.name, p.skipped))
	}
	return err
}

func (d *Destination) try(ctx context.Context, p *placement) error {
	if p.how != offsite.ToTrash {
		return p.write(p.name, p.how != offsite.Keep)
	}
	config, err := d.Client.Bucket(path.Dir(p.name)).Config(ctx)
	if err != nil && !refused(err) {
		return err
	}
	if config.Versioning == client.VersioningEnabled { // the predecessor stays as a version
		return p.write(p.name, true)
	}
	if p.entry.Key != nil {
		err = d.trashAlias(ctx, p)
	} else {
		err = d.place(ctx, p.name, func(partial string) error { return p.write(partial, false) }, func(partial string) error {
			return d.Client.TrashExpendable(ctx, p.name, partial)
		})
	}
	if err == nil {
		d.trashed.Store(p.name, true)
	}
	if !refused(err) { // a key, a policy or an old cluster may allow only the plain write
		return err
	}
	p.how = offsite.ForGood
	p.skipped = err.Error()
	return p.write(p.name, true)
}

// trashAlias takes two steps, because no file can be renamed to an alias. After a failure, the
// predecessor is in the trash.
func (d *Destination) trashAlias(ctx context.Context, p *placement) error {
	there, err := d.Find(ctx, p.entry)
	if err != nil {
		return err
	}
	if there != nil {
		if err := d.Client.TrashExpendable(ctx, there.Path, ""); err != nil {
			return err
		}
		d.trashed.Store(there.Path, true)
	}
	p.how = offsite.ForGood
	if err := p.write(p.name, true); err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "%w; what was in its place is in the trash", err)
	}
	return nil
}

// tryWithRoom waits for the other writers, since their files take room as well.
func (d *Destination) tryWithRoom(ctx context.Context, p *placement) error {
	if err := d.writers.Acquire(ctx, allWriters); err != nil {
		return err
	}
	defer d.writers.Release(allWriters)
	for {
		refusal := d.try(ctx, p)
		if !lacksRoom(refusal) {
			return refusal
		}
		if made, err := d.makeRoom(ctx, p, refusal); err != nil {
			return err
		} else if !made {
			return refusal
		}
	}
}

// makeRoom takes the next step for an entry, and tells whether there was one.
func (d *Destination) makeRoom(ctx context.Context, p *placement, refusal error) (bool, error) {
	scope, enough, err := d.shortage(ctx, p, refusal)
	if err != nil {
		return false, err
	}
	items, own, err := d.purgeable(ctx, scope)
	if err != nil {
		return false, err
	}
	maySkip := p.how == offsite.ToTrash && dfs.CodeOf(refusal) == dfs.OverQuota // a full cluster needs the space before the commit
	if !maySkip {
		items = append(items, own...)
	}
	var freed client.Amount
	for i, item := range items {
		freed.Bytes += item.Bytes
		freed.Files += item.Files
		if enough(freed) {
			return true, d.purge(ctx, items[:i+1], p.name)
		}
	}
	if maySkip {
		p.how = offsite.ForGood
		p.skipped = "the quota has no space for both"
	}
	return maySkip, nil
}

// shortage returns the part of the destination whose trash can make room for an entry, and a function
// that tells whether freeing so much will do.
func (d *Destination) shortage(ctx context.Context, p *placement, refusal error) (scope string, enough func(freed client.Amount) bool, _ error) {
	size := p.entry.Size
	if dfs.CodeOf(refusal) == dfs.NoSpace {
		room, err := d.Client.Room(ctx, d.top)
		return d.Path, func(freed client.Amount) bool { return freed.Bytes >= size-room.ClusterBytes }, err
	}
	less := func(freed client.Amount) client.Amount {
		bytes := max(0, size-freed.Bytes)
		return client.Amount{Bytes: bytes, Raw: bytes * int64(p.entry.Replication), Files: max(0, 1-freed.Files)}
	}
	enough = func(freed client.Amount) bool {
		return dfs.CodeOf(d.Client.Preflight(ctx).Put(p.name, less(freed), p.how != offsite.ToTrash)) != dfs.OverQuota
	}
	for dir := path.Dir(p.name); len(dir) > len(d.Path); dir = path.Dir(dir) {
		u, err := d.Client.Usage(ctx, dir)
		if err != nil && !refused(err) {
			return "", nil, err
		}
		used := dfs.Usage(u.Amount).Plus(dfs.Usage(u.Trash))
		if unit, _, _ := dfs.Quota(u.Quota).Exceeded(used, dfs.Usage(less(client.Amount{}))); unit != "" {
			return dir, enough, nil
		}
	}
	return d.Path, enough, nil
}

// purgeable returns what earlier restores and syncs, and what this restore has put into the trash
// below a path, the oldest first.
func (d *Destination) purgeable(ctx context.Context, scope string) (earlier, own []client.Trashed, _ error) {
	var all []client.Trashed
	newest := make(map[string]string) // IDs by path
	for item, err := range d.Client.Trash(ctx, scope, false) {
		if err != nil {
			return nil, nil, err
		}
		if item.Expendable && item.Snapshots == 0 {
			all = append(all, item)
			newest[item.Path] = item.ID
		}
	}
	for _, item := range all {
		if _, replaced := d.trashed.Load(item.Path); replaced && newest[item.Path] == item.ID {
			own = append(own, item)
		} else {
			earlier = append(earlier, item)
		}
	}
	return earlier, own, nil
}

func (d *Destination) purge(ctx context.Context, items []client.Trashed, name string) error {
	for _, item := range items {
		if err := d.Client.EmptyTrash(ctx, item.ID); err != nil && dfs.CodeOf(err) != dfs.NotFound {
			return err
		}
		d.Warn(fmt.Sprintf("a previous %.300q is purged from the trash, so that %.300q fits", item.Path, name))
	}
	return nil
}
