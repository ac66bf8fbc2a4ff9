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

	// The space of a replaced file or a failed upload becomes free only after the cluster's setting reclaim-grace.
	// A write that is retried too early would just leave more garbage, so awaitSpace waits.
	spacePoll  = 5 * time.Second  // between two looks at the free space
	spaceRetry = 90 * time.Second // after which a write is retried even if the free space looks too small
	spaceWait  = 15 * time.Minute // after which one file is given up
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
	if how.Trash && e.Key == nil { // putOverTrash needs quota for both files, except for an alias
		// Any further attempt runs alone, here or in awaitSpace, and so can use putWithinQuota.
		try = func() error { return d.putWithinQuota(ctx, e, name, write) }
		if dfs.CodeOf(err) == dfs.OverQuota {
			if err = d.writers.Acquire(ctx, allWriters); err != nil {
				return err
			}
			err = try()
			d.writers.Release(allWriters)
		}
	}
	mayHaveReplacedFiles := d.Force && !d.empty // their space will become free
	mayBeFreed := dfs.CodeOf(err) == dfs.NoSpace && mayHaveReplacedFiles
	if isBeingFreed(err) || mayBeFreed {
		return d.awaitSpace(ctx, name, e.DataSize(), try)
	}
	return err
}

// putWithinQuota is like putOverTrash, but also works if a quota has no space for the temporary file. It then moves
// the old file to the trash first. No other write may be under way.
func (d *Destination) putWithinQuota(ctx context.Context, e *archive.Entry, name string, write writeFunc) error {
	replication := *cmp.Or(d.replicationOf(e), &e.Replication)
	size := client.Amount{Bytes: e.Size, Raw: e.DataSize() * int64(replication), Files: 1}
	const permanent = false // a replaced file goes to the trash
	if err := d.Client.Preflight(ctx).Put(offsite.Partial(name), size, permanent); dfs.CodeOf(err) != dfs.OverQuota {
		return d.putOverTrash(ctx, e, name, write)
	}
	// Before the old file is touched, check that the new file fits in its place.
	if err := d.Client.Preflight(ctx).Put(name, size, permanent); err != nil {
		return err
	}
	return undelete.Displace(ctx, d.Client, name, func() error { return write(name, offsite.Keep) })
}

// awaitSpace waits for garbage collection to free size bytes, and retries a write, for up to spaceWait. No other write
// runs meanwhile, since unfinished uploads take space as well.
func (d *Destination) awaitSpace(ctx context.Context, name string, size int64, try func() error) error {
	if err := d.writers.Acquire(ctx, allWriters); err != nil {
		return err
	}
	defer d.writers.Release(allWriters)
	began := time.Now()
	lastTry := began
	d.Warn(fmt.Sprintf("waiting for garbage collection to free space for %.300q", name))
	for {
		freeSpace, err := d.Client.Room(ctx, d.top)
		if err != nil {
			return err
		}
		if freeSpace.ClusterBytes >= size || time.Since(lastTry) >= spaceRetry {
			err := try()
			// The leader counts garbage only now and then. So an early NoSpace need not be its last word.
			mayBeFreed := dfs.CodeOf(err) == dfs.NoSpace && time.Since(began) < spaceRetry
			worthWaiting := isBeingFreed(err) || mayBeFreed
			if !worthWaiting || time.Since(began) >= spaceWait {
				return err
			}
			lastTry = time.Now()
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
		create := func(partial string) error { return write(partial, offsite.Keep) }
		move := func(partial string) error {
			return d.Client.RenameWithTrash(ctx, partial, name, client.Placing{ReplaceAll: true})
		}
		return d.place(ctx, name, create, move)
	}
	// No file can be renamed to an alias. So the old file goes to the trash first, and then the new one is written.
	there, err := d.Find(ctx, e)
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
