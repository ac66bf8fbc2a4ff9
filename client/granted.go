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
		plain := options
		plain.GrantedOnly = false
		plain.PastClosed = true
		// walkChildren matches the prefix against single names, so it cannot serve a prefix with a slash.
		mayFallBack := !strings.Contains(options.Prefix, "/")
		for entry, err := range c.Walk(ctx, name, plain) {
			if mayFallBack && dfs.Hidden(err) {
				c.walkChildren(ctx, name, options, yield)
				return
			}
			mayFallBack = false // falling back later would repeat entries
			if !yield(entry, err) {
				return
			}
		}
	}
}

// walkChildren yields what a walk of a directory would, by listing the directory and walking each subdirectory.
func (c *Client) walkChildren(ctx context.Context, name string, options WalkOptions, yield func(Entry, error) bool) {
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
	// The added slashes can change the order: "a-b" sorts after "a", but before "a/".
	slices.SortFunc(children, func(a, b Entry) int { return strings.Compare(a.Name, b.Name) })
	for _, child := range children {
		below := WalkOptions{Page: options.Page, GrantedOnly: true}
		switch {
		case strings.HasPrefix(options.After, child.Name): // the child was yielded earlier; resume inside it
			below.After = strings.TrimPrefix(options.After, child.Name)
		case child.Name < options.After: // the walk has passed the child and all that is below it
			continue
		default:
			if !yield(child, nil) {
				return
			}
		}
		listable := child.IsDir() && !child.Closed
		if !listable || options.Shallow {
			continue
		}
		for entry, err := range c.Walk(ctx, child.Path, below) {
			if err != nil {
				yield(entry, err)
				return
			}
			entry.Name = child.Name + entry.Name
			if !yield(entry, nil) {
				return
			}
		}
	}
}
