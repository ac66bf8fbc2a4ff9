package dashboard

import (
	"cmp"
	"iter"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// One request does a bounded piece of work, however large the directory or the cluster.
const (
	pageSize        = 100    // rows of a response
	searchNames     = 20_000 // names that a search scans for one response
	maxScannedNames = 2_000  // names that one response scans to find subdirectories

	// maxChunks limits the files that are opened. A list of so many chunks takes about as much memory as a transfer.
	maxChunks = 16_384

	defaultFetch = 0 // for children: fetch as many entries at a time as the client does by default
)

// page is some rows of a list.
type page[T any] struct {
	Rows []T    `json:"rows"`
	Next string `json:"next,omitempty"` // the parameter "after" for the next page; "" at the end
	Seen int    `json:"seen"`           // how many were looked at
}

// collect builds one page from items. The function pick turns an item into a row, or rejects it. The page ends
// after pageSize rows, or after maxSeen items; the name of the last scanned item is then the cursor.
func collect[I, T any](items iter.Seq2[I, error], maxSeen int, name func(I) string, pick func(I) (T, bool)) (page[T], error) {
	p := page[T]{Rows: []T{}}
	last := ""
	for item, err := range items {
		if err != nil {
			return p, err
		}
		if len(p.Rows) == pageSize || p.Seen == maxSeen {
			p.Next = last
			break
		}
		if row, ok := pick(item); ok {
			p.Rows = append(p.Rows, row)
		}
		p.Seen++
		last = name(item)
	}
	return p, nil
}

// itemsAfter yields the items whose names sort after cursor, a name that need not exist any more. It serves to page
// through lists that are sorted by name and have no cursor of their own.
func itemsAfter[I any](items iter.Seq2[I, error], cursor string, name func(I) string) iter.Seq2[I, error] {
	return func(yield func(I, error) bool) {
		for item, err := range items {
			if err == nil && name(item) <= cursor {
				continue
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

// entry is a client.Entry without its attributes, which may be long.
type entry struct {
	Name   string    `json:"name"` // relative to the directory that was asked for
	Type   string    `json:"type"`
	Size   int64     `json:"size"`
	MTime  time.Time `json:"mtime"`
	Target string    `json:"target,omitempty"`
	May    changes   `json:"may,omitzero"`
}

// changes are what the page offers for a name.
type changes struct {
	Rename bool `json:"rename,omitempty"`
	Delete bool `json:"delete,omitempty"`
}

// changesOf tells whether the viewer may rename and delete a path.
func (c *request) changesOf(checks *checks, name string) changes {
	if checks.pass(checks.Stage(name)) { // the right to rename includes deleting
		return changes{Rename: true, Delete: true}
	}
	// A Preflight checks its deletions one after the other, so each deletion gets a Preflight of its own.
	err := c.client.Preflight(c.ctx).Delete(name, client.DeleteOptions{Recursive: true})
	return changes{Delete: checks.pass(err)}
}

// withChanges takes the results of collect. If the query has "changes", it adds to each entry what the viewer may
// do with that entry.
func (c *request) withChanges(listed page[entry], err error) (any, error) {
	if err != nil || !c.query.Has("changes") {
		return listed, err
	}
	checks := c.checks()
	err = eachRow(listed.Rows, func(row *entry) error {
		row.May = c.changesOf(checks, path.Join(c.path(), row.Name))
		return nil
	})
	return listed, cmp.Or(err, checks.failure())
}

// mayAdd tells whether the viewer may add to a directory. It also serves a key that may not list it.
func mayAdd(c *request) (any, error) {
	checks := c.checks()
	may := checks.pass(checks.Mkdir(path.Join(c.path(), anyName)))
	return map[string]bool{"may_add": may}, checks.failure()
}

func entryOf(e client.Entry) entry {
	return entry{strings.TrimSuffix(e.Name, "/"), e.Type, e.Size, e.MTime, e.Target(), changes{}}
}

func nameOf(e client.Entry) string { return e.Name }

// children yields the entries of the request's directory that come after the parameter "after" and begin with the
// parameter "prefix". It asks the NameNode for fetchSize entries at a time.
func (c *request) children(fetchSize int) iter.Seq2[client.Entry, error] {
	return c.client.Walk(c.ctx, c.path(), client.WalkOptions{
		Shallow: true, Prefix: c.query.Get("prefix"), After: c.query.Get("after"), Page: fetchSize, GrantedOnly: true,
	})
}

// list returns a page of a directory, or with the parameter "directories" of its subdirectories alone.
func list(c *request) (any, error) {
	if !c.query.Has("directories") {
		entries := c.children(pageSize + 1) // the extra entry shows whether a page follows
		keepAll := func(e client.Entry) (entry, bool) { return entryOf(e), true }
		return c.withChanges(collect(entries, pageSize, nameOf, keepAll))
	}
	return collect(c.children(defaultFetch), maxScannedNames, nameOf, func(e client.Entry) (entry, bool) {
		return entryOf(e), e.IsDir()
	})
}

// search finds the names below a directory that contain the parameter "text", ignoring case.
func search(c *request) (any, error) {
	text := strings.ToLower(c.query.Get("text"))
	names := c.client.Walk(c.ctx, c.path(), client.WalkOptions{After: c.query.Get("after"), GrantedOnly: true})
	return c.withChanges(collect(names, searchNames, nameOf, func(e client.Entry) (entry, bool) {
		row := entryOf(e)
		return row, strings.Contains(strings.ToLower(path.Base(row.Name)), text)
	}))
}

func mkdir(c *request) (any, error) { return nil, c.client.Mkdir(c.ctx, c.path()) }

func rename(c *request) (any, error) { return nil, c.client.Rename(c.ctx, c.path(), c.query.Get("to")) }

func moveToTrash(c *request) (any, error) {
	return nil, c.client.Delete(c.ctx, c.path(), client.DeleteOptions{Recursive: true})
}

// statWithinChunkLimit is Stat, but refuses a file whose list of chunks would take too much of the NameNode's
// memory.
func (c *request) statWithinChunkLimit(name string) (client.Entry, error) {
	file, err := c.client.Stat(c.ctx, name)
	if err == nil && file.Chunks > maxChunks {
		err = dfs.Errorf(dfs.TooLarge, "%s has more than %d chunks, too many for the dashboard; use 'dfs get' and 'dfs admin locate'", file.Path, maxChunks)
	}
	return file, err
}

// layout returns the layout of a file, with one page of its chunks, starting at the index "first".
func layout(c *request) (any, error) {
	first, err := c.number("first")
	if err != nil {
		return nil, err
	}
	if _, err := c.statWithinChunkLimit(c.path()); err != nil {
		return nil, err
	}
	file, err := c.client.Layout(c.ctx, c.path())
	if err != nil {
		return nil, err
	}
	count := int64(len(file.Chunks))
	first = min(first, count)
	file.Chunks = file.Chunks[first:min(first+pageSize, count)]
	for _, chunk := range file.Chunks {
		for i := range chunk.Locations {
			chunk.Locations[i].Ticket = "" // it would stay valid if the viewer's key ended, and the page needs none
		}
	}
	checks := c.checks()
	may := c.changesOf(checks, c.path())
	return struct {
		client.Layout
		Count int64   `json:"count"`
		May   changes `json:"may"`
	}{file, count, may}, checks.failure()
}

// number parses a query parameter as a non-negative integer. A missing parameter is 0.
func (c *request) number(name string) (int64, error) {
	text := cmp.Or(c.query.Get(name), "0")
	n, err := strconv.ParseUint(text, 10, 62) // 62 bits, so that sums fit an int64
	if err != nil {
		return 0, dfs.Errorf(dfs.Invalid, "%s must be a whole number, 0 or more, not %.40q", name, text)
	}
	return int64(n), nil
}
