package offsite

import (
	"context"
	"path"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Parents returns the permissions for dir, a missing directory above the destination dst. If the archive has a
// directory of the same name, equally far above what is restored, its permissions are used, and archived is true.
// Otherwise only the owner of what is restored gets access. For example, restoring home/ann/docs to /new/ann/docs
// gives /new/ann the permissions of home/ann.
type Parents func(dst, dir string) (permissions dfs.Attributes, archived bool)

// parentsOf returns a function that makes the Parents for top, the entry at r.Path in a point. That entry is known
// only once the pages are read.
func (r *restore) parentsOf(ctx context.Context, a *archive.Archive, point *archive.Point, pages archive.Listing) func(top *archive.Entry) Parents {
	return func(top *archive.Entry) Parents {
		return func(dst, dir string) (dfs.Attributes, bool) {
			// Go up from dst to dir, and as many levels up from r.Path in the point, but not beyond its top.
			above := &archive.Entry{Path: r.Path}
			for len(dst) > len(dir) && above.Path != "" {
				dst = path.Dir(dst)
				above.Path = above.Parent()
			}
			archivedName := path.Base(path.Join(point.Dir, above.Path))
			if dst == dir && archivedName == path.Base(dir) {
				if e := findEntry(ctx, a, point, pages, above.Path); e != nil {
					return e.Attributes.OfParent(), true
				}
			}
			return top.Attributes.ClosedParent(), false
		}
	}
}

// findEntry returns the entry of a directory in a point, or nil if it is missing or its page cannot be read.
func findEntry(ctx context.Context, a *archive.Archive, point *archive.Point, pages archive.Listing, dir string) *archive.Entry {
	// Only the last page that begins at or before dir can have it.
	refs := point.Pages
	for len(refs) > 1 && refs[1].First <= dir {
		refs = refs[1:]
	}
	for page, err := range a.ReadPages(ctx, pages, refs[:min(1, len(refs))]) {
		if err != nil {
			return nil
		}
		for i := range page.Entries {
			if page.Entries[i].Path == dir {
				return &page.Entries[i]
			}
		}
	}
	return nil
}

// lostDirectory returns a substitute for a directory whose page is damaged. It has no time, and gives access only
// to the owner of the entry below it.
func lostDirectory(name string, below *archive.Entry) *archive.Entry {
	return &archive.Entry{Path: name, Type: archive.Directory, Attributes: below.Attributes.ClosedParent()}
}
