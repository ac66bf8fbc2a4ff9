package client

import (
	"context"
	"iter"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// walkGranted is Walk with GrantedOnly. A NameNode refuses to walk a directory above the caller's grants, but lists
// the names in it that lead to them: at most one for each grant. So walkGranted tries a plain walk first. If that
// is refused, it lists the directory and walks each listed subdirectory in turn. For example, with a grant on /a/b,
// a walk of / yields a/, a/b/, and all that is below a/b/.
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
		var children []Entry
		for entry, err := range c.List(ctx, name) {
			if err != nil {
				yield(Entry{}, err)
				return
			}
			if entry.IsDir() {
				entry.Name += "/"
			}
			if strings.HasPrefix(entry.Name, options.Prefix) {
				children = append(children, entry)
			}
		}
		slices.SortFunc(children, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
		for _, child := range children {
			below := WalkOptions{Page: options.Page, GrantedOnly: true}
			if after, inside := strings.CutPrefix(options.After, child.Name); inside {
				below.After = after
			} else if child.Name < options.After {
				continue
			} else if !yield(child, nil) {
				return
			}
			if !child.IsDir() || child.Closed || options.Shallow {
				continue
			}
			for entry, err := range c.Walk(ctx, child.Path, below) {
				if err == nil {
					entry.Name = child.Name + entry.Name
				}
				if !yield(entry, err) || err != nil {
					return
				}
			}
		}
	}
}
