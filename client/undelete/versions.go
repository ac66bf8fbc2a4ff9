package undelete

import (
	"cmp"
	"context"
	"iter"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/dfs-go/dfs-go/client"
)

// Object is a key whose newest version is a delete marker, and that has an earlier version.
type Object struct {
	Key     string
	Size    int64 // of the version that would come back
	Deleted time.Time

	markers []marker // that hide that version, the newest first
}

// marker is a delete marker: its S3 version ID, and its Entry.Version.
type marker struct {
	id      string
	version uint64
}

// Objects yields the objects that were deleted at or after the time since. It reads a listing of versions, and yields
// an object only after the listing has passed all its versions, so the caller may then change the object. It leaves out
// the temporary names under which a transfer has written files.
func Objects(versions iter.Seq2[client.Object, error], since time.Time) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		var current Object  // the object whose versions are being listed, the newest first
		hasContent := false // a version of current that is no delete marker has been seen
		yieldIfDeleted := func() (proceed bool) {
			restorable := hasContent && len(current.markers) > 0
			if !restorable || current.Deleted.Before(since) || client.IsPartial(current.Key) {
				return true
			}
			return yield(current, nil)
		}
		for v, err := range versions {
			if err != nil {
				yield(Object{}, err)
				return
			}
			if v.Key != current.Key {
				if !yieldIfDeleted() {
					return
				}
				current = Object{Key: v.Key}
				hasContent = false
			}
			switch {
			case hasContent: // older versions do not matter
			case v.DeleteMarker:
				current.markers = append(current.markers, marker{v.VersionID, v.Version})
				current.Deleted = v.MTime // ends as the time of the oldest marker, which did the deleting
			default:
				current.Size = v.Size
				hasContent = true
			}
		}
		yieldIfDeleted()
	}
}

// Unmark removes the delete markers of objects. That copies nothing, so it needs no space in a quota. It calls report
// with each object and its rejection or nil, one call at a time. Unmark returns only an error that has stopped it.
func Unmark(ctx context.Context, bucket client.Bucket, objects iter.Seq2[Object, error], report func(Object, error)) error {
	var reporting sync.Mutex
	group, stopped := errgroup.WithContext(ctx)
	group.SetLimit(atOnce)
	for o, err := range objects {
		if err != nil || stopped.Err() != nil {
			return cmp.Or(group.Wait(), err, interrupted(ctx))
		}
		group.Go(func() error {
			err := o.unmark(ctx, bucket)
			if err != nil && !isFileRejection(err) {
				return err
			}
			reporting.Lock()
			defer reporting.Unlock()
			report(o, err)
			return nil
		})
	}
	return group.Wait()
}

func (o Object) unmark(ctx context.Context, bucket client.Bucket) error {
	for _, m := range o.markers {
		// While versioning is suspended, a new object may have taken over the ID "null". Match protects it.
		options := client.DeleteObjectOptions{VersionID: m.id, Match: client.ObjectMatch{Version: m.version}}
		if _, err := bucket.Delete(ctx, o.Key, options); err != nil {
			return err
		}
	}
	return nil
}
