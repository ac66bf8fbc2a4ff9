package client

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// walkGranted is Walk with GrantedOnly. A NameNode refuses to walk a directory above the caller's
// grants, but lists the names in it that lead to them: at most one for each grant.
func (c *Client) walkGranted(ctx context.Context, name string, options WalkOptions) iter.Seq2[Entry, error] {
	return func(yield func(Entry, error) bool) {
		plain, begun := options, false
		plain.GrantedOnly, plain.PastClosed = false, true
		var rejection error
		for entry, err := range c.Walk(ctx, name, plain) {
			if !begun && dfs.Hidden(err) && !strings.Contains(options.Prefix, "/") {
				rejection = err
			} else if begun = true; !yield(entry, err) {
				return
			}
		}
		if rejection == nil {
			return
		}
		var ways []Entry
		for entry, err := range c.List(ctx, name) {
			if err != nil {
				yield(Entry{}, err)
				return
			}
			if entry.IsDir() {
				entry.Name += "/"
			}
			if strings.HasPrefix(entry.Name, options.Prefix) {
				ways = append(ways, entry)
			}
		}
		slices.SortFunc(ways, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
		for _, way := range ways {
			below := WalkOptions{Page: options.Page, GrantedOnly: true}
			if after, inside := strings.CutPrefix(options.After, way.Name); inside {
				below.After = after
			} else if way.Name < options.After {
				continue
			} else if !yield(way, nil) {
				return
			}
			if !way.IsDir() || way.Closed || options.Shallow {
				continue
			}
			for entry, err := range c.Walk(ctx, way.Path, below) {
				if err == nil {
					entry.Name = way.Name + entry.Name
				}
				if !yield(entry, err) || err != nil {
					return
				}
			}
		}
	}
}
