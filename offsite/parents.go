package offsite

import (
	"context"
	"path"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/offsite/archive"
)

// Parents returns the permissions for a missing directory above the destination dst. If the archive has one
// of that name as far above what is restored, they are its own. Else they let in only the owner of that.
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

// findEntry returns nil if the page of a directory cannot be read.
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

// lostDirectory stands for one whose page is damaged. It lets in only the owner of an entry below it, and has no time.
func lostDirectory(name string, below *archive.Entry) *archive.Entry {
	return &archive.Entry{Path: name, Type: archive.Directory, Attributes: below.Attributes.ClosedParent()}
}
