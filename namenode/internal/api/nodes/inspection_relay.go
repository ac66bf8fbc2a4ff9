package nodes

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/diag/inspect"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/member"
)

const relayTimeout = 5 * time.Second // besides the time that a profile takes

// relayed is a request on its way to a DataNode.
type relayed struct {
	peer.Request
	body        json.RawMessage // nil for none; only the DataNode validates it
	contentType string          // of the response; chosen here, so that a DataNode cannot make a browser run HTML
	timeout     time.Duration
}

// relay returns a handler that sends the request to a DataNode on the caller's behalf, because no DataNode may see
// the caller's key.
func (i *Inspection) relay(route protocol.Route) api.Handler {
	return func(c *api.Request) (api.Reply, error) {
		var node fsm.Node
		i.Machine.Read(func(state *fsm.State) { node, _ = state.Node(dfs.NodeID(c.PathValue("id"))) })
		if node.URL == "" {
			return api.Reply{}, dfs.Errorf(dfs.NotFound, "there is no DataNode %.80q; 'dfs nodes' lists them", c.PathValue("id"))
		}
		c.Subject = string(node.ID)
		r, err := prepare(c, route, protocol.Target{ID: node.ID, URL: node.URL})
		if err != nil {
			return api.Reply{}, err
		}
		if err := c.Bill(int(route.ResponseLimit.Bytes)); err != nil { // reserve memory for the largest response
			return api.Reply{}, err
		}
		c.Prolong(r.timeout) // extend the write deadline
		ctx := dfs.Traced(c.Context(), inspect.TraceOf(c.Request))
		return i.send(ctx, r)
	}
}

// prepare chooses the target, the content type and the timeout for a route, and reads the caller's body.
func prepare(c *api.Request, route protocol.Route, to protocol.Target) (*relayed, error) {
	r := &relayed{Route: route, Role: dfs.RoleDataNode, To: to, contentType: "application/json", timeout: relayTimeout}
	name := c.PathValue("name") // of a scrub or a profile
	switch route {
	case protocol.Metrics:
		r.contentType = "text/plain; version=0.0.4; charset=utf-8"
	case protocol.RecentLog:
		r.contentType = protocol.PlainText
	case protocol.GetScrub:
		r.Target = route.Path(name)
	case protocol.AddDisk, protocol.RemoveDisk:
		r.timeout = protocol.DiskChangeTimeout
	case protocol.Profile:
		wanted, err := inspect.ParseProfile(name, c.Query)
		if err != nil {
			return nil, err
		}
		r.Target = route.Path(name) + "?" + c.URL.RawQuery
		r.contentType = wanted.ContentType()
		r.timeout = relayTimeout + wanted.Time
	}
	if route.MaxBody > 0 { // the route takes a body
		return r, c.Decode(&r.body)
	}
	return r, nil
}

// send sends the request to the DataNode, and returns the DataNode's response as the reply for the caller.
func (i *Inspection) send(ctx context.Context, r *relayed) (api.Reply, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	exchange, err := i.Peers.Begin(ctx, r.Request)
	if err != nil {
		return api.Reply{}, r.unresponsive(err)
	}
	defer exchange.End()
	if r.body != nil {
		exchange.SetJSON(r.body)
	}
	response, err := exchange.Send()
	if err != nil {
		return api.Reply{}, r.unresponsive(err)
	}
	defer response.Body.Close()
	if response.Header.Get(protocol.HeaderNodeID) != string(r.To.ID) {
		return api.Reply{}, r.unresponsive(dfs.Errorf(dfs.Conflict, "something else responds at %s", r.To.URL))
	}
	// A health check responds 503 for an unhealthy DataNode, and that is passed on.
	unhealthy := r.Route == protocol.Health && response.StatusCode == http.StatusServiceUnavailable
	if response.StatusCode != http.StatusOK && !unhealthy {
		return api.Reply{}, r.refused(protocol.ReadError(response))
	}
	limit := r.Route.ResponseLimit.Bytes
	content, err := io.ReadAll(io.LimitReader(response.Body, limit+1))
	if err == nil && int64(len(content)) > limit {
		err = dfs.Errorf(dfs.TooLarge, "its response has more than %d bytes", limit)
	}
	if err != nil {
		return api.Reply{}, r.unresponsive(err)
	}
	return api.Reply{Status: response.StatusCode, Body: api.Bytes{ContentType: r.contentType, Content: content}}, nil
}

// unresponsive returns an error that is marked as final, so that the caller does not wait for a DataNode that may
// never come back.
func (r *relayed) unresponsive(err error) error {
	return member.Final{Err: dfs.Errorf(dfs.Unavailable, "DataNode %s does not respond%w", r.To.ID, dfs.Private(err, ""))}
}

// refused converts a DataNode's error for the caller. Only admin routes show the DataNode's message. They keep the
// error code if it is about the request, and use dfs.Unavailable otherwise. If dfs.Unauthenticated were passed on,
// for example, the caller would conclude that its own key is wrong.
func (r *relayed) refused(err error) error {
	if r.Route.Permission != protocol.Admin {
		return r.unresponsive(err)
	}
	switch code := dfs.CodeOf(err); code {
	case dfs.Invalid, dfs.NotFound, dfs.TooLarge, dfs.Conflict, dfs.OverLimit, dfs.Forbidden:
		return dfs.Errorf(code, "DataNode %s: %w", r.To.ID, err)
	case dfs.Unauthenticated:
		return member.Final{Err: dfs.Errorf(dfs.Unavailable, "DataNode %s does not trust this NameNode: it has not heard from a leader since its start or for an hour", r.To.ID)}
	}
	return member.Final{Err: dfs.Errorf(dfs.Unavailable, "DataNode %s: %w", r.To.ID, err)}
}
