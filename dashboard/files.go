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

	maxChunks = 16_384 // of a file that is opened: its list of chunks takes about as much memory as a transfer
)

// page is some rows of a list.
type page[T any] struct {
	Rows []T    `json:"rows"`
	Next string `json:"next,omitempty"` // the parameter "after" for the next page; "" at the end
	Seen int    `json:"seen"`           // how many were looked at
}

// collect builds one page from items. The function pick turns an item into a row, or rejects it. The page ends
// after pageSize rows, or when most items have been scanned; the name of the last scanned item is the cursor.
func collect[I, T any](items iter.Seq2[I, error], most int, name func(I) string, pick func(I) (T, bool)) (page[T], error) {
	p, last := page[T]{Rows: []T{}}, ""
	for item, err := range items {
		if err != nil {
			return p, err
		}
		if len(p.Rows) == pageSize || p.Seen == most {
			p.Next = last
			break
		}
		if row, ok := pick(item); ok {
			p.Rows = append(p.Rows, row)
		}
		p.Seen, last = p.Seen+1, name(item)
	}
	return p, nil
}

// behind yields the items whose names sort after the name after, which need not exist any more. It pages through
// lists that are sorted by name and have no cursor of their own.
func behind[I any](items iter.Seq2[I, error], after string, name func(I) string) iter.Seq2[I, error] {
	return func(yield func(I, error) bool) {
		for item, err := range items {
			if (err != nil || name(item) > after) && !yield(item, err) {
				return
			}
		}
	}
}

// entry is a client.Entry without its attributes, which may be long.
type entry struct {
	Name   string    `json:"name"` // from the directory that was asked for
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
	return changes{Delete: checks.pass(c.client.Preflight(c.ctx).Delete(name, client.DeleteOptions{Recursive: true}))}
}

// withChanges adds to each entry what the viewer may do with it, if the query has "changes".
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

// entryOf converts an entry. Its second result is always true, so that it can be the pick function of collect.
func entryOf(e client.Entry) (entry, bool) {
	return entry{strings.TrimSuffix(e.Name, "/"), e.Type, e.Size, e.MTime, e.Target(), changes{}}, true
}

func nameOf(e client.Entry) string { return e.Name }

// children yields the entries of the request's directory that come after the parameter "after" and begin with the
// parameter "prefix". It fetches page entries at a time; 0 means the client's default.
func (c *request) children(page int) iter.Seq2[client.Entry, error] {
	return c.client.Walk(c.ctx, c.path(), client.WalkOptions{Shallow: true, Prefix: c.query.Get("prefix"), After: c.query.Get("after"), Page: page, GrantedOnly: true})
}

// list returns a page of a directory, or with the parameter "directories" of its subdirectories alone.
func list(c *request) (any, error) {
	if !c.query.Has("directories") {
		// One more shows whether a page follows.
		return c.withChanges(collect(c.children(pageSize+1), pageSize, nameOf, entryOf))
	}
	return collect(c.children(0), maxScannedNames, nameOf, func(e client.Entry) (entry, bool) {
		row, _ := entryOf(e)
		return row, e.IsDir()
	})
}

// search finds the names below a directory that contain the parameter "text", ignoring case.
func search(c *request) (any, error) {
	text := strings.ToLower(c.query.Get("text"))
	names := c.client.Walk(c.ctx, c.path(), client.WalkOptions{After: c.query.Get("after"), GrantedOnly: true})
	return c.withChanges(collect(names, searchNames, nameOf, func(e client.Entry) (entry, bool) {
		row, _ := entryOf(e)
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
			chunk.Locations[i].Ticket = "" // this access token would outlive the key, and the page needs none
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
