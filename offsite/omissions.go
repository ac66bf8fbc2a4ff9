package offsite

import (
	"context"
	"errors"
	"fmt"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// maxOmissions is how many omitted items a point lists by name. Point.Omitted counts all.
const maxOmissions = 1000

// ErrDestroyed is the error of a Snapshot for a noncurrent version that was deleted for good since
// it was listed. The point is complete without it.
var ErrDestroyed = errors.New("the version was deleted")

// Unreadable marks an error of a Snapshot that concerns only one file.
type Unreadable struct{ Err error }

func (u Unreadable) Error() string { return u.Err.Error() }
func (u Unreadable) Unwrap() error { return u.Err }

// leaveOut records that a file cannot be read and returns nil, if err concerns only that file. It returns any
// other error unchanged.
func (r *run) leaveOut(ctx context.Context, e *archive.Entry, err error) error {
	concernsOneFile := errors.Is(err, ErrDestroyed) || errors.As(err, new(Unreadable))
	if ctx.Err() != nil || !concernsOneFile {
		return err
	}
	r.unread.Store(e.Path, err)
	r.anyUnread.Store(true)
	return nil
}

// omitFile records in the point why a file's content is not stored. It fails if no failed read can explain that.
func (r *run) omitFile(e *archive.Entry) error {
	cause, failed := r.unread.Load(e.Path)
	switch {
	case !r.anyUnread.Load():
		return dfs.Errorf(dfs.Conflict, "%.200q has changed within the snapshot; was the snapshot replaced?", e.Label())
	case !failed: // another file has claimed a blob of this one, and then could not be read
		r.omit(archive.Omission{Path: e.Label(), Reason: "it shares data with a file that cannot be read"})
	case errors.Is(cause.(error), ErrDestroyed): // the point is complete without it
	default:
		r.omit(archive.Omission{Path: e.Label(), Reason: fmt.Sprintf("%.500s", cause)})
	}
	return nil
}

func (r *run) omit(o archive.Omission) {
	r.Warn(fmt.Sprintf("left out: %.300q: %s", o.Path, o.Reason))
	r.point.Omitted++
	if len(r.point.Omissions) < maxOmissions {
		r.point.Omissions = append(r.point.Omissions, o)
	}
}
