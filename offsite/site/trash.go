package site

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/undelete"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

const (
	// allWriters is the whole weight of Destination.writers, for a write that must run alone. Other writes take 1.
	allWriters = 1 << 30
	// The space of a replaced file is free after reclaim-grace, and so is that of a failed upload. So a
	// write that finds the cluster full is tried again only when there is room, or after spaceRetry.
	spacePoll  = 5 * time.Second
	spaceRetry = 90 * time.Second
	spaceWait  = 15 * time.Minute // for one file
)

// isBeingFreed tells whether the leader has throttled a write until the client's timeout. The leader does that
// while it waits for garbage collection to free space.
func isBeingFreed(err error) bool {
	return dfs.CodeOf(err) == dfs.Unavailable && dfs.ReasonOf(err) == dfs.Throttled
}

// writeFunc makes an entry at name. It leaves the trash to its caller.
type writeFunc func(name string, how offsite.Replacing) error

// put calls write to create an entry. With how.Trash, the file that is in its place goes to the trash. If a quota
// has no space for both files, or the cluster is short of space, put tries again while no other write runs.
func (d *Destination) put(ctx context.Context, e *archive.Entry, how offsite.Replacing, write writeFunc) error {
	name := path.Join(d.Path, e.Path)
	try := func() error {
		if how.Trash {
			return d.putOverTrash(ctx, e, name, write)
		}
		return write(name, how)
	}
	if err := d.writers.Acquire(ctx, 1); err != nil {
		return err
	}
	err := try()
	d.writers.Release(1)
	if how.Trash && e.Key == nil {
		try = func() error { return d.putWithinQuota(ctx, e, name, write) }
		if dfs.CodeOf(err) == dfs.OverQuota {
			if err = d.writers.Acquire(ctx, allWriters); err != nil {
				return err
			}
			err = try()
			d.writers.Release(allWriters)
		}
	}
	// Wait if space is about to be freed, or may be: with --force, this restore may have replaced files.
	if isBeingFreed(err) || dfs.CodeOf(err) == dfs.NoSpace && d.Force && !d.empty {
		return d.awaitSpace(ctx, name, e.DataSize(), try)
	}
	return err
}

// putWithinQuota is like putOverTrash, but also works if a quota has no space for the temporary file. It then moves
// the old file to the trash first. No other write may be under way.
func (d *Destination) putWithinQuota(ctx context.Context, e *archive.Entry, name string, write writeFunc) error {
	size := client.Amount{Bytes: e.Size, Raw: e.DataSize() * int64(*cmp.Or(d.replicationOf(e), &e.Replication)), Files: 1}
	if err := d.Client.Preflight(ctx).Put(offsite.Partial(name), size, false); dfs.CodeOf(err) != dfs.OverQuota {
		return d.putOverTrash(ctx, e, name, write)
	}
	if err := d.Client.Preflight(ctx).Put(name, size, false); err != nil {
		return err
	}
	return undelete.Displace(ctx, d.Client, name, func() error { return write(name, offsite.Keep) })
}

// awaitSpace tries a write again while no other is under way, since unfinished uploads take space as well.
func (d *Destination) awaitSpace(ctx context.Context, name string, size int64, try func() error) error {
	if err := d.writers.Acquire(ctx, allWriters); err != nil {
		return err
	}
	defer d.writers.Release(allWriters)
	began := time.Now()
	tried := began
	d.Warn(fmt.Sprintf("waiting for garbage collection to free space for %.300q", name))
	for {
		freeSpace, err := d.Client.Room(ctx, d.top)
		if err != nil {
			return err
		}
		if freeSpace.ClusterBytes >= size || time.Since(tried) >= spaceRetry {
			err := try()
			uncounted := dfs.CodeOf(err) == dfs.NoSpace && time.Since(began) < spaceRetry // the leader counts garbage now and then
			if !uncounted && !isBeingFreed(err) || time.Since(began) >= spaceWait {
				return err
			}
			tried = time.Now()
		}
		if err := dfs.Sleep(ctx, spacePoll); err != nil {
			return err
		}
	}
}

// putOverTrash writes an entry, and moves the file that is in its place to the trash. It fails rather than skip the
// trash, because the files that skip the trash were named to the user before the restore began.
func (d *Destination) putOverTrash(ctx context.Context, e *archive.Entry, name string, write writeFunc) error {
	versioned, err := d.keepsVersions(ctx, path.Dir(name))
	switch {
	case err != nil:
		return err
	case versioned:
		return write(name, offsite.ForGood) // the old file stays as a version
	case e.Key == nil: // no alias: write it under a temporary name, and swap
		return d.place(ctx, name, func(partial string) error { return write(partial, offsite.Keep) }, func(partial string) error {
			return d.Client.RenameWithTrash(ctx, partial, name, client.Placing{ReplaceAll: true})
		})
	}
	there, err := d.Find(ctx, e) // no file can be renamed to an alias, so that takes two steps
	if err == nil && there != nil {
		err = d.Client.Delete(ctx, there.Path, client.DeleteOptions{Recursive: true})
	}
	if err != nil {
		return err
	}
	if err := write(name, offsite.ForGood); err != nil {
		return dfs.Errorf(dfs.CodeOf(err), "%w; what was in its place is in the trash", err)
	}
	return nil
}

// keepsVersions tells whether a file that is replaced in a directory stays as a version.
func (d *Destination) keepsVersions(ctx context.Context, dir string) (bool, error) {
	config, err := d.Client.Bucket(dir).Config(ctx)
	if refused(err) {
		return false, nil
	}
	return config.Versioning == client.VersioningEnabled, err
}
