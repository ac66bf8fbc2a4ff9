package client

import (
	"context"
	"io/fs"
	"iter"
	"maps"
	"net/url"
	"strings"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// about sends a request with the path of name, and the values of more, in its query, and decodes the response into
// out. It resolves symbolic links in name; last says whether that includes the last component (namenodes.FollowLast
// or namenodes.KeepLast).
func (c *Client) about(ctx context.Context, route protocol.Route, name string, last bool, out any, more url.Values) error {
	return resultOf(c.names.At(ctx, name, last, func(path dfs.Path) error {
		query := namenodes.PathQuery(path)
		maps.Copy(query, more)
		return c.names.Call(ctx, route, leader.Request{Query: query, Out: out})
	}))
}

// post is like about for a request with a body, which the function body builds from the resolved path.
func (c *Client) post(ctx context.Context, route protocol.Route, name string, last bool, out any, body func(path string) any) error {
	return resultOf(c.names.At(ctx, name, last, func(path dfs.Path) error {
		return c.names.Call(ctx, route, leader.Request{Body: body(path.String()), Out: out})
	}))
}

// Stat returns what the namespace says of a file or directory. It follows symbolic links, and
// the Path of the result is where they have led.
func (c *Client) Stat(ctx context.Context, name string) (Entry, error) {
	return c.stat(ctx, name, namenodes.FollowLast)
}

// Lstat is Stat, but for a symbolic link it describes the link itself.
func (c *Client) Lstat(ctx context.Context, name string) (Entry, error) {
	return c.stat(ctx, name, namenodes.KeepLast)
}

func (c *Client) stat(ctx context.Context, name string, last bool) (Entry, error) {
	var entry protocol.Entry
	err := c.names.At(ctx, name, last, func(path dfs.Path) (err error) {
		if entry, err = c.names.Stat(ctx, path); last && entry.Type == TypeSymlink {
			return dfs.Errorf(dfs.IsSymlink, "%s has just become a symbolic link; try again", path)
		}
		return err
	})
	if err != nil {
		return Entry{}, resultOf(err)
	}
	return entryOf(entry), nil
}

// Layout returns a file with its chunks and where they lie.
func (c *Client) Layout(ctx context.Context, name string) (Layout, error) {
	_, file, err := c.names.Find(ctx, name)
	return layoutOf(file), resultOf(err)
}

// CRC32C returns the checksum of a whole file. It follows from those of the chunks, so no byte
// is read unless the file was edited in place. It detects damage, but does not identify content: all files of one size that end in
// their own CRC-32C have the same.
func (c *Client) CRC32C(ctx context.Context, name string) (uint32, error) {
	path, file, err := c.names.Find(ctx, name)
	if err == nil && file.Window != nil { // edited in place
		hash := dfs.NewHash()
		if _, err := c.Download(ctx, path.String(), hash, DownloadOptions{}); err != nil {
			return 0, err // a write to hash may still be running
		}
		return hash.Sum32(), nil
	}
	var sum dfs.Checksum
	for _, chunk := range file.Chunks {
		sum = dfs.Combine(sum, chunk.CRC32C, chunk.Size)
	}
	return uint32(sum), resultOf(err)
}

const (
	maxEntries = 1 << 27 // of one directory: more than any NameNode can remember
	fewEntries = 16      // a page with fewer is short; a NameNode sends hundreds, unless names are very long
	maxPoor    = 64      // short pages, not counting the last page, that a listing may have
)

// List goes through a directory in the order of names, page by page. An error
// is the last thing it yields.
func (c *Client) List(ctx context.Context, name string) iter.Seq2[Entry, error] {
	return c.pages(ctx, name, "", func(path dfs.Path, cursor string) (protocol.Listing, error) {
		return c.names.List(ctx, path, cursor)
	})
}

// WalkOptions choose a part of a tree, as a listing of S3 does. The zero value is all of it.
type WalkOptions struct {
	Prefix  string // of the keys
	After   string // a key
	Shallow bool   // leave out what is in the directories that are yielded
	Page    int    // entries of one call at most, 16 or more, for a caller who stops early; 0 for hundreds

	// GrantedOnly lets a walk begin above the caller's grants. It then yields what they cover, and
	// the directories that lead there, as List does. Prefix must have no slash for that.
	GrantedOnly bool

	// PastClosed yields a directory that the caller may not list (Entry.Closed), skips its content, and continues.
	// So does GrantedOnly. Any other walk that would descend into such a directory ends with Entry.Refusal, so that
	// nobody takes the directory for empty.
	PastClosed bool
}

// Walk goes through all that lies below a directory, hundreds of entries a call, and follows no
// link in it. The Name of each entry is its key: its path from the directory on, with a slash at
// the end for a directory. Keys come in byte order, so a directory comes before what is in it.
// Walk a snapshot to see one moment. An error is the last thing it yields.
func (c *Client) Walk(ctx context.Context, name string, options WalkOptions) iter.Seq2[Entry, error] {
	if options.GrantedOnly {
		return c.walkGranted(ctx, name, options)
	}
	entries := c.pages(ctx, name, options.After, func(path dfs.Path, cursor string) (page protocol.Listing, err error) {
		keys := frame.Keys{Path: path.String(), Prefix: options.Prefix, Cursor: cursor, Shallow: options.Shallow, Limit: protocol.DefaultListLimit}
		if options.Page > 0 {
			keys.Limit = min(max(options.Page, fewEntries), protocol.MaxListLimit)
		}
		page, err = c.names.Keys(ctx, path, keys)
		for _, entry := range page.Entries { // callers make local paths of keys
			if key := strings.TrimSuffix(entry.Name, "/"); key == "." || !fs.ValidPath(key) { // such as "../x"
				return page, dfs.Errorf(dfs.Internal, "the NameNode lists %.80q below %s, which is not possible", entry.Name, path)
			}
		}
		return page, err
	})
	if options.PastClosed || options.Shallow {
		return entries
	}
	return func(yield func(Entry, error) bool) {
		for entry, err := range entries {
			if entry.Closed && entry.IsDir() {
				entry, err = Entry{}, entry.Refusal()
			}
			if !yield(entry, err) || err != nil {
				return
			}
		}
	}
}

// pages yields the entries of a paged listing, beginning at the cursor after. next fetches the page at a cursor.
func (c *Client) pages(ctx context.Context, name, after string, next func(dfs.Path, string) (protocol.Listing, error)) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		listing := listing{cursor: after}
		err := c.names.At(ctx, name, namenodes.FollowLast, func(path dfs.Path) error {
			for {
				page, err := next(path, listing.cursor)
				if err == nil {
					err = listing.check(path, page)
				}
				if err != nil {
					return err
				}
				for _, entry := range page.Entries {
					if !yield(entryOf(entry), nil) {
						return nil
					}
				}
				if page.Cursor == "" {
					return nil
				}
			}
		})
		if err != nil {
			yield(Entry{}, resultOf(err))
		}
	}
}

// listing is how far the listing of a directory has come.
type listing struct {
	cursor  string // of the next page
	last    string // the last name seen
	entries int    // how many have come
	poor    int    // how many short pages have come; see fewEntries
}

// check records a page, and refuses one that is out of order or makes too little progress. Otherwise a faulty
// NameNode could keep the client listing forever.
func (l *listing) check(path dfs.Path, page protocol.Listing) error {
	weight := 0 // entries, of which one with many attributes counts for several
	for _, entry := range page.Entries {
		weight += 1 + len(entry.Attributes)/(4<<10) // each 4 KiB of attributes count as one more entry
		if entry.Name <= l.last {
			return dfs.Errorf(dfs.Internal, "the listing of %s is out of order: %.80q comes after %.80q", path, entry.Name, l.last)
		}
		l.last = entry.Name
	}
	if page.Cursor == "" {
		return nil
	}
	if page.Cursor == l.cursor || len(page.Entries) == 0 {
		return dfs.Errorf(dfs.Internal, "the listing of %s does not advance past %.80q", path, page.Cursor)
	}
	l.cursor = page.Cursor
	if weight < fewEntries {
		l.poor++
	}
	if l.entries += len(page.Entries); l.entries > maxEntries || l.poor > maxPoor {
		return dfs.Errorf(dfs.Internal, "the listing of %s does not end: %d entries have come, and %d pages of less than %d", path, l.entries, l.poor, fewEntries)
	}
	return nil
}
