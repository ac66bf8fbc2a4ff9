package offsite

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Listed is a restore point, or why it cannot be read.
type Listed struct {
	archive.Object
	Point  *archive.Point
	Damage error // also a key that does not fit
}

// Points yields all restore points, the oldest first. An error is the last thing it yields.
func Points(ctx context.Context, a *archive.Archive) iter.Seq2[Listed, error] {
	listing, err := a.List(ctx, archive.Points)
	if err != nil {
		return func(yield func(Listed, error) bool) { yield(Listed{}, err) }
	}
	return readPoints(ctx, a, listing.Sorted())
}

func readPoints(ctx context.Context, a *archive.Archive, objects []archive.Object) iter.Seq2[Listed, error] {
	return archive.Ahead(requestsAtOnce, objects, func(o archive.Object) (Listed, error) {
		p, err := a.ReadPoint(ctx, o)
		if isDamageOrWrongKey(err) {
			return Listed{Object: o, Damage: err}, nil
		}
		return Listed{Object: o, Point: p}, err
	})
}

// choosePoints returns the object of the one point whose ID begins with id. If id is "", it returns the objects of
// all points, the oldest first.
func choosePoints(ctx context.Context, a *archive.Archive, id string) ([]archive.Object, error) {
	listing, err := a.List(ctx, archive.Points)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(listing.Sorted(), func(o archive.Object) bool { return !strings.HasPrefix(o.Name, id) })
	switch {
	case len(listing) == 0:
		return nil, dfs.Errorf(dfs.NotFound, "the target has no restore point")
	case len(found) == 0:
		return nil, dfs.Errorf(dfs.NotFound, "the target has no restore point %.80q; 'dfs offsite ls' lists them", id)
	case len(found) > 1 && id != "":
		return nil, dfs.Errorf(dfs.Invalid, "the IDs of %d restore points begin with %q; give more of it", len(found), id)
	}
	return found, nil
}

// unseen returns the pages that are not in seen, and adds them to seen.
func unseen(pages []archive.PageRef, seen map[archive.PageRef]bool) (fresh []archive.PageRef) {
	for _, ref := range pages {
		if !seen[ref] {
			seen[ref] = true
			fresh = append(fresh, ref)
		}
	}
	return fresh
}
