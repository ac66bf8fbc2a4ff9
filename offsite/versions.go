package offsite

import (
	"context"
	"fmt"
	"iter"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Cluster is a Destination in a DFS cluster. Besides files it takes S3 versions, locks and access keys, and it lets
// its lost chunks be repaired.
type Cluster interface {
	Destination
	// Start prepares the restore of a point, and is called before Begin. If the whole point is restored, Start also
	// restores the access keys, and calls failed for each key that it leaves out.
	Start(ctx context.Context, point *archive.Point, whole bool, failed func(error)) error
	// WriteFrom is Write that shares chunks with files that are restored already.
	WriteFrom(ctx context.Context, e *archive.Entry, source Source, how Replacing) error
	// Versioned tells whether a file or a noncurrent version goes into a versioned bucket, and so gets its version ID
	// and its lock. The bucket must have been made before. Find and Write accept a noncurrent version only if it is
	// Versioned.
	Versioned(e *archive.Entry) bool
	// Complete gives a file that is present the lock and the ACL that it lacks.
	Complete(ctx context.Context, e *archive.Entry) error
	// Foresee takes the place of Mkdir in a dry run: it notes the directory, and makes nothing.
	Foresee(dir *archive.Entry)

	// Rehearse returns the destination as it is before Start, for a dry run.
	Rehearse() Rehearsal

	// Losses returns a page of the cluster's lost chunks; the first has the cursor "". It may come before Start.
	// Errors: CannotMend.
	Losses(ctx context.Context, cursor string) (Losses, error)
	// ID returns the cluster's ID. Losses must have been called before.
	ID() string
	// MendChunk stores a lost chunk again under its ID.
	MendChunk(ctx context.Context, id dfs.ChunkID, stored []byte) error
	// Rewrite writes content, which is what the file had in its lost chunks, into new chunks. The file keeps its
	// identity, its time and its attributes. Errors: dfs.Conflict if the file no longer has the given version.
	Rewrite(ctx context.Context, path string, version uint64, content Content) error
}

func (r *restore) versioned(e *archive.Entry) bool { return r.cluster != nil && r.cluster.Versioned(e) }

// writeVersions restores the noncurrent versions, after the current files. The older versions of a key wait until
// a newer version exists, so that none of them is current in between. Then they are written concurrently.
func (r *restore) writeVersions(ctx context.Context, point *archive.Point, pages iter.Seq2[*archive.Page, error]) error {
	if err := r.workers.drain(); err != nil {
		return err
	}
	var last *task
	for page, err := range pages {
		if err != nil {
			return err
		}
		if page.Damage != nil {
			r.fail(lostPage(point, page))
		}
		for _, e := range page.Entries {
			if !e.Noncurrent() || !r.relative(&e) {
				continue
			}
			if !r.versioned(&e) {
				r.versionsLeft++
				continue
			}
			before := last
			own := &task{entry: &e, done: make(chan struct{})}
			last = own
			if err := r.workers.Go(e.Size, func() error { return r.writeVersion(ctx, own, before) }); err != nil {
				return err
			}
		}
	}
	return nil
}

// writeVersion writes one noncurrent version. The versions of a key come newest first, and before is the task of the
// previous entry, or nil. Here a task succeeds as soon as its version, or a newer one of the same key, exists.
func (r *restore) writeVersion(ctx context.Context, own, before *task) error {
	if before != nil && sameKey(own.entry, before.entry) && before.succeeded() {
		// A newer version exists, so the next older one need not wait for this write.
		own.ok = true
		close(own.done)
		return r.handleError(own.entry, r.write(ctx, own.entry, nil))
	}
	defer close(own.done)
	err := r.write(ctx, own.entry, nil)
	own.ok = err == nil
	return r.handleError(own.entry, err)
}

func sameKey(a, b *archive.Entry) bool {
	bucket, key := a.BucketAndKey()
	otherBucket, otherKey := b.BucketAndKey()
	return bucket == otherBucket && key == otherKey
}

// failOmissions reports as failures the items that the run could not read, if they lie at, below or above r.Path.
func (r *restore) failOmissions(point *archive.Point) {
	for _, o := range point.Omissions {
		dir, wanted := strings.TrimSuffix(o.Path, "/")+"/", r.Path+"/"
		if r.Path == "" || strings.HasPrefix(dir, wanted) || strings.HasPrefix(wanted, dir) {
			r.fail(dfs.Errorf(dfs.NotFound, "the point lacks %.300q: %.500s; an older point may have it", o.Path, dfs.Printable(o.Reason)))
		}
	}
	if more := point.Omitted - int64(len(point.Omissions)); more > 0 {
		r.fail(dfs.Errorf(dfs.NotFound, "the point lacks %d more items, which its run has named", more))
	}
}

// leftOut names the kinds of things that this restore does not bring.
func (r *restore) leftOut(point *archive.Point) []string {
	all := point.LeftOut()
	if r.versionsLeft > 0 {
		all = append(all, fmt.Sprintf("%d noncurrent versions and delete markers", r.versionsLeft))
	}
	if point.Buckets && r.cluster == nil {
		all = append(all, "bucket settings, version IDs, locks and schedules, which need a cluster")
	} else if point.Buckets && r.Path != "" {
		all = append(all, "the settings, versions and locks of a bucket above --path")
	}
	if point.Access != nil && (r.cluster == nil || r.Path != "") {
		all = append(all, "keys, S3 credentials and webhooks")
	}
	return all
}
