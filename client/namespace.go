package client

import (
	"context"
	"iter"
	"net/url"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/frame"
	"github.com/dfs-go/dfs-go/internal/leader"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// about makes a call about what lies at one path.
func (c *Client) about(ctx context.Context, route protocol.Route, name string, out any) error {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return err
	}
	return c.call(ctx, route, leader.Call{Query: pathQuery(path), Out: out})
}

func pathQuery(path dfs.Path) url.Values {
	return url.Values{protocol.QueryPath: {path.String()}}
}

// Stat returns what the namespace says of a file or directory.
func (c *Client) Stat(ctx context.Context, name string) (Entry, error) {
	path, err := dfs.ParsePath(name)
	if err != nil {
		return Entry{}, outcome(err)
	}
	entry, err := askAbout(ctx, c, c.stats, path)
	return Entry(entry), outcome(err)
}

// Layout returns a file with its chunks and where they lie.
func (c *Client) Layout(ctx context.Context, name string) (Layout, error) {
	var file protocol.File
	err := c.about(ctx, protocol.GetFile, name, &file)
	return layoutOf(file), outcome(err)
}

const (
	maxEntries = 1 << 27 // of one directory: more than any NameNode can remember
	fewEntries = 16      // of a page that is not the last; a NameNode sends hundreds, unless names are very long
	maxPoor    = 64      // pages of so few
)

// List goes through a directory in the order of names, page by page. An error
// is the last thing it yields.
func (c *Client) List(ctx context.Context, name string) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		path, err := dfs.ParsePath(name)
		if err != nil {
			yield(Entry{}, outcome(err))
			return
		}
		query := pathQuery(path)
		for listing := (listing{}); ; {
			page, err := ask(ctx, c, c.lists, frame.Page{Path: path.String(), Cursor: listing.cursor}, func() leader.Call { return leader.Call{Query: query} })
			if err == nil {
				err = listing.check(path, page)
			}
			if err != nil {
				yield(Entry{}, outcome(err))
				return
			}
			for _, entry := range page.Entries {
				if !yield(Entry(entry), nil) {
					return
				}
			}
			if page.Cursor == "" {
				return
			}
			query.Set(protocol.QueryCursor, page.Cursor)
		}
	}
}

// listing is how far the listing of a directory has come.
type listing struct {
	cursor  string
	last    string // name
	entries int
	poor    int // pages
}

// check refuses a page that does not bring the listing nearer to its end: with a
// NameNode that never comes to one, nobody else would, either.
func (l *listing) check(path dfs.Path, page protocol.Listing) error {
	for _, entry := range page.Entries {
		if entry.Name <= l.last {
			return dfs.Errorf(dfs.Internal, "the listing of %s is out of order: %.80q comes after %.80q", path, entry.Name, l.last)
		}
		l.last = entry.Name
	}
	if page.Cursor == "" {
		return nil
	}
	if page.Cursor == l.cursor || len(page.Entries) == 0 {
		return dfs.Errorf(dfs.Internal, "the listing of %s does not move on from %.80q", path, page.Cursor)
	}
	l.cursor = page.Cursor
	if len(page.Entries) < fewEntries {
		l.poor++
	}
	if l.entries += len(page.Entries); l.entries > maxEntries || l.poor > maxPoor {
		return dfs.Errorf(dfs.Internal, "the listing of %s does not end: %d entries have come, and %d pages of less than %d", path, l.entries, l.poor, fewEntries)
	}
	return nil
}

// Mkdir makes a directory. Its parent must exist, and it must not.
func (c *Client) Mkdir(ctx context.Context, name string) error {
	return c.mkdir(ctx, name, false)
}

// MkdirAll makes a directory and its missing parents. One that exists is fine.
func (c *Client) MkdirAll(ctx context.Context, name string) error {
	return c.mkdir(ctx, name, true)
}

func (c *Client) mkdir(ctx context.Context, name string, parents bool) error {
	path, err := dfs.ParsePath(name)
	if err == nil {
		err = c.call(ctx, protocol.Mkdir, leader.Call{Body: protocol.MkdirRequest{Path: path.String(), Parents: parents}})
	}
	return outcome(err)
}

// Remove deletes a file or an empty directory.
func (c *Client) Remove(ctx context.Context, name string) error {
	return outcome(c.about(ctx, protocol.DeleteFile, name, nil))
}

// RemoveAll deletes a file, or a directory with all that is in it.
func (c *Client) RemoveAll(ctx context.Context, name string) error {
	path, err := dfs.ParsePath(name)
	if err == nil {
		query := pathQuery(path)
		query.Set(protocol.QueryRecursive, "true")
		err = c.call(ctx, protocol.DeleteFile, leader.Call{Query: query})
	}
	return outcome(err)
}

// Rename moves a file or directory. The new path must not exist.
func (c *Client) Rename(ctx context.Context, from, to string) error {
	source, err := dfs.ParsePath(from)
	if err != nil {
		return outcome(err)
	}
	target, err := dfs.ParsePath(to)
	if err == nil {
		err = c.call(ctx, protocol.Rename, leader.Call{Body: protocol.RenameRequest{From: source.String(), To: target.String()}})
	}
	return outcome(err)
}

// SetReplication changes how many replicas a file should have. The cluster
// makes or drops replicas later.
func (c *Client) SetReplication(ctx context.Context, name string, replication int) error {
	path, err := dfs.ParsePath(name)
	if err == nil {
		err = c.call(ctx, protocol.SetReplication, leader.Call{
			Body: protocol.ReplicationRequest{Path: path.String(), Replication: replication},
		})
	}
	return outcome(err)
}
