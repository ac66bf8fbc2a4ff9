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
	pageSize    = 100    // rows of a response
	searchNames = 20_000 // that a search looks at before it answers
	usageNames  = 2_000  // that are looked at for directories

	maxChunks = 16_384 // of a file that is opened: its list of chunks takes about as much memory as a transfer
)

// page is some rows of a list.
type page[T any] struct {
	Rows []T    `json:"rows"`
	Next string `json:"next,omitempty"` // "after" of the page that follows; "" at the end
	Seen int    `json:"seen"`           // how many were looked at
}

// collect fills a page with the rows that pick makes of at most so many items.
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

// behind leaves out the items up to the name after, which may be gone, for lists that are in the
// order of their names and have no cursor.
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

func (c *request) changesOf(checks *checks, name string) changes {
	if checks.pass(checks.Stage(name)) {
		return changes{Rename: true, Delete: true}
	}
	// Deletions of one series are checked one after the other, so each gets its own.
	return changes{Delete: checks.pass(c.client.Preflight(c.ctx).Delete(name, client.DeleteOptions{Recursive: true}))}
}

// withChanges completes a page of entries, if the query asks for that.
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

func entryOf(e client.Entry) (entry, bool) {
	return entry{strings.TrimSuffix(e.Name, "/"), e.Type, e.Size, e.MTime, e.Target(), changes{}}, true
}

func nameOf(e client.Entry) string { return e.Name }

// children goes through the directory of a call, from "after" on, as far as names have the "prefix".
func (c *request) children(page int) iter.Seq2[client.Entry, error] {
	return c.client.Walk(c.ctx, c.path(), client.WalkOptions{Shallow: true, Prefix: c.query.Get("prefix"), After: c.query.Get("after"), Page: page, GrantedOnly: true})
}

func list(c *request) (any, error) {
	if !c.query.Has("directories") {
		return c.withChanges(collect(c.children(pageSize+1), pageSize, nameOf, entryOf))
	}
	return collect(c.children(0), usageNames, nameOf, func(e client.Entry) (entry, bool) {
		row, _ := entryOf(e)
		return row, e.IsDir()
	})
}

// search finds the names below a directory that hold a text, in either case.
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

// modestFile refuses a file whose list of chunks is too long for the memory of a NameNode.
func (c *request) modestFile(name string) (client.Entry, error) {
	file, err := c.client.Stat(c.ctx, name)
	if err == nil && file.Chunks > maxChunks {
		err = dfs.Errorf(dfs.TooLarge, "%s has more than %d chunks, too many for the dashboard; use 'dfs get' and 'dfs admin locate'", file.Path, maxChunks)
	}
	return file, err
}

// layout tells of a file, and of a page of its chunks from the one numbered "first" on.
func layout(c *request) (any, error) {
	first, err := c.number("first")
	if err != nil {
		return nil, err
	}
	if _, err := c.modestFile(c.path()); err != nil {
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
			chunk.Locations[i].Ticket = "" // it would outlive the key, and the page has no use for it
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

// number reads one from the query, 0 when there is none.
func (c *request) number(name string) (int64, error) {
	text := cmp.Or(c.query.Get(name), "0")
	n, err := strconv.ParseUint(text, 10, 62)
	if err != nil {
		return 0, dfs.Errorf(dfs.Invalid, "%s must be a whole number, 0 or more, not %.40q", name, text)
	}
	return int64(n), nil
}
