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

// parentsOf returns the Parents of top, which is at r.Path in a point.
func (r *restore) parentsOf(ctx context.Context, a *archive.Archive, point *archive.Point, pages archive.Listing) func(top *archive.Entry) Parents {
	return func(top *archive.Entry) Parents {
		return func(dst, dir string) (dfs.Attributes, bool) {
			above := &archive.Entry{Path: r.Path}
			for ; len(dst) > len(dir) && above.Path != ""; dst = path.Dir(dst) {
				above.Path = above.Parent()
			}
			if dst == dir && path.Base(path.Join(point.Dir, above.Path)) == path.Base(dir) {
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
	refs := point.Pages
	for len(refs) > 1 && refs[1].First <= dir {
		refs = refs[1:]
	}
	for page, err := range a.ReadPages(ctx, pages, refs[:min(1, len(refs))]) {
		for i := 0; err == nil && i < len(page.Entries); i++ {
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
