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

// Objects yields the objects that were deleted at or after a time. It takes a listing of versions, and yields a key
// only when the listing has left it: the caller may change the key then. It leaves out the temporary names under
// which a transfer has written files.
func Objects(versions iter.Seq2[client.Object, error], since time.Time) iter.Seq2[Object, error] {
	return func(yield func(Object, error) bool) {
		var key Object          // the one whose versions are being listed
		hasContent := false     // its newest version with content has been seen
		finish := func() bool { // yields key if it qualifies, and tells whether to go on
			return !hasContent || len(key.markers) == 0 || key.Deleted.Before(since) || client.IsPartial(key.Key) || yield(key, nil)
		}
		for v, err := range versions {
			if err != nil {
				yield(Object{}, err)
				return
			}
			if v.Key != key.Key {
				if !finish() {
					return
				}
				key = Object{Key: v.Key}
				hasContent = false
			}
			switch {
			case hasContent: // older versions do not matter
			case v.DeleteMarker:
				key.markers = append(key.markers, marker{v.VersionID, v.Version})
				key.Deleted = v.MTime // the oldest marker has deleted it; a later one found nothing
			default:
				key.Size = v.Size
				hasContent = true
			}
		}
		finish()
	}
}

// Unmark removes the delete markers of objects. That copies nothing, so it needs no space in a quota. Report gets
// each object with its rejection or nil; calls do not overlap. Unmark returns only an error that has stopped it.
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
			if err != nil && !concernsOne(err) {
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
		// While versioning is suspended, a new object may have taken over the ID "null".
		options := client.DeleteObjectOptions{VersionID: m.id, Match: client.ObjectMatch{Version: m.version}}
		if _, err := bucket.Delete(ctx, o.Key, options); err != nil {
			return err
		}
	}
	return nil
}
