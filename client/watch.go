package client

import (
	"context"
	"iter"
	"net/url"
	"strconv"

	"github.com/dfs-go/dfs-go/internal/clientcore/namenodes"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// Types of an Event.
const (
	EventCreate     = "create" // a file or a link, also one that was moved in from outside
	EventModify     = "modify" // new content, or another file in its place
	EventRename     = "rename" // with all below it; a file at To is replaced
	EventDelete     = "delete" // with all below it, also what was moved out
	EventMkdir      = "mkdir"
	EventAttributes = "attributes" // or the replication
)

// Event is one change of the namespace. Indexes rise, and mean the same at every NameNode.
type Event struct {
	Index uint64 `json:"index"`
	Type  string `json:"type"`
	Path  string `json:"path"`
	To    string `json:"to,omitempty"`
	Tree  bool   `json:"tree,omitempty"` // of a mkdir: it came with content that has no events, so list it

	Directory bool `json:"directory,omitempty"` // of a delete: it is known to have been one
}

// LastEvent returns the index from which Watch sees all that happens after this call.
func (c *Client) LastEvent(ctx context.Context, name string) (uint64, error) {
	var page protocol.EventPage
	err := c.about(ctx, protocol.NextEvents, name, namenodes.KeepLast, &page, nil)
	return page.Index, err
}

// Watch yields the changes at and below a path that follow the event since: each once, in the
// order of their commits, also when leaders change. The path need not exist, and links in it are
// not followed. It ends with an error: that of ctx, ErrUnavailable after Config.Timeout without a
// leader, or ErrTooLate when the caller is more than 65,536 events of the cluster behind.
func (c *Client) Watch(ctx context.Context, name string, since uint64) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for index := since; ; {
			var page protocol.EventPage
			query := url.Values{protocol.QuerySince: {strconv.FormatUint(index, 10)}}
			if err := c.about(ctx, protocol.NextEvents, name, namenodes.KeepLast, &page, query); err != nil {
				yield(Event{}, err)
				return
			}
			for _, e := range page.Events {
				if !yield(Event(e), nil) {
					return
				}
			}
			index = page.Index
		}
	}
}
