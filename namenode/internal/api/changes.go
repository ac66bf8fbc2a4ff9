package api

import (
	"encoding/json"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"sync"

	"github.com/dfs-go/dfs-go/internal/batch"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/protocol/frame"
)

// change is one item of a batch of changes. Its response is the JSON body of the plain request's response.
type change = Item[frame.Change, []byte]

type routeKey struct{ method, pattern string }

// changes makes the endpoint for batches of requests to the Short routes among endpoints. Each
// item takes a concurrency slot and runs the handler of its route, as it would alone. The items
// run at the same time, so that their commands share a log entry.
func (s *Server) changes(endpoints []Endpoint) Endpoint {
	byRoute := make(map[routeKey]*Endpoint)
	for _, e := range endpoints {
		if e.Is(protocol.Short) {
			byRoute[routeKey{e.Method, e.Pattern}] = &e
		}
	}
	return Batch(&frame.Changes, func(c *Request, items []change) error {
		together := c.WithContext(batch.Together(c.Context()))
		var running sync.WaitGroup
		for i := range items {
			item := &items[i]
			path, query, _ := strings.Cut(item.Args.Target, "?")
			e := byRoute[routeKey{item.Args.Method, path}]
			if e == nil {
				item.Err = frame.ErrAlone // a newer client may batch more routes; it sends this item again alone
				continue
			}
			item.Err = s.admitChange(item, *together, &e.Route, query)
			if item.Err == nil {
				running.Go(func() {
					batch.GrowStack()
					s.serveChange(item, e)
				})
			}
		}
		running.Wait()
		return nil
	})
}

// admitChange turns an item into the plain request that it stands for, with the same digest, and takes its concurrency
// slot. request is the item's own copy of the batch's request. The item needs no authorization of its own, because
// every Short route has the same permission as the batch.
func (s *Server) admitChange(item *change, request http.Request, route *protocol.Route, query string) (err error) {
	request.Method = route.Method
	request.URL = &url.URL{Path: route.Pattern, RawQuery: query}
	item.Request.Request = &request
	item.server = s
	item.route = route
	item.body = item.Args.Body
	item.requestID = item.Args.RequestID
	item.hasCallersID = true
	switch {
	case item.requestID == "":
		return dfs.Errorf(dfs.Invalid, "a change in a batch needs a request ID")
	case route.MaxBody == 0 && len(item.body) > 0:
		return dfs.Errorf(dfs.Invalid, "%s %s takes no body; send none", route.Method, route.Pattern)
	}
	if item.Query, err = route.ParseQuery(query); err != nil {
		return err
	}
	return s.enter(item.Request.Request, route.Class)
}

// serveChange sets the result of an item, and releases its concurrency slot.
func (s *Server) serveChange(item *change, e *Endpoint) {
	defer func() {
		if p := recover(); p != nil { // net/http does not watch this goroutine
			s.Logger.Error("a handler panicked", "method", e.Method, "path", e.Pattern, "panic", p, "stack", string(debug.Stack()))
			item.Err = dfs.Errorf(dfs.Internal, "internal error; the log of NameNode %s has the details", s.ID)
		}
	}()
	reply, err := s.respondInSlot(&item.Request, &e.Route, e.Serve)
	if err == nil {
		item.status = reply.Status
		item.Response, err = json.Marshal(reply.Body)
	}
	if len(item.Response) > frame.MaxChange {
		item.Response = nil
		err = dfs.Errorf(dfs.UnknownOutcome, "the response does not fit into a batch; send the request again alone, with the same request ID")
	}
	item.Err = unlessAbandoned(err)
}
