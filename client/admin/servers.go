package admin

import (
	"context"
	"encoding/json"
	"io"
	"net/url"
	"strconv"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file inspects single daemons: their log level, recent log, metrics and profiles.

// inspectTimeout is how long a NameNode may take to respond to these requests. It is longer than the NameNode itself
// waits for a DataNode to which it relays a request.
const inspectTimeout = 10 * time.Second

// Server is a NameNode or a DataNode. The methods that take a Server need the grant admin, and work without a leader.
// They ask a NameNode at its URL, and a DataNode through any NameNode. Their error is client.ErrUnavailable if the
// daemon does not respond.
type Server struct {
	ID       string `json:"id"`
	URL      string `json:"url"`
	DataNode bool   `json:"datanode"`
}

// Servers returns the NameNodes and then the DataNodes, as any responding NameNode knows them. If the DataNodes cannot
// be listed, it returns the NameNodes together with the error.
func (c *Client) Servers(ctx context.Context) ([]Server, error) {
	group, err := c.anyView(ctx)
	if err != nil {
		return nil, c.session.Result(err)
	}
	var all []Server
	for _, m := range group.Members {
		all = append(all, Server{ID: m.ID, URL: m.URL})
	}
	nodes, err := c.NodesAs(ctx, Stale)
	for _, n := range nodes {
		all = append(all, Server{ID: n.ID, URL: n.URL, DataNode: true})
	}
	return all, err
}

// askDaemon sends a request to one daemon. A NameNode gets it directly, on nameNodeRoute. A DataNode gets it through a
// NameNode, on relayRoute.
func (c *Client) askDaemon(ctx context.Context, d Server, nameNodeRoute, relayRoute protocol.Route, request leader.Request) error {
	if d.DataNode {
		return c.askDataNode(ctx, d.ID, relayRoute, request)
	}
	ctx, cancel := context.WithTimeout(ctx, c.session.Timeout+request.TryTimeout)
	defer cancel()
	request.TryTimeout += inspectTimeout
	return c.session.Result(c.session.NameNodes.DoAt(ctx, d.URL, nameNodeRoute, request))
}

// askDataNode sends a request to a DataNode through a NameNode. request.TryTimeout is how long the DataNode may
// work on it; the time for relaying is added here.
func (c *Client) askDataNode(ctx context.Context, id string, route protocol.Route, request leader.Request) error {
	ctx, cancel := context.WithTimeout(ctx, c.session.Timeout+request.TryTimeout)
	defer cancel()
	request.Args = append([]string{id}, request.Args...)
	request.TryTimeout += inspectTimeout
	return c.session.Result(c.session.NameNodes.Do(ctx, route, request))
}

// fetch is askDaemon for a response that is not JSON. It returns the body.
func (c *Client) fetch(ctx context.Context, d Server, nameNodeRoute, relayRoute protocol.Route, request leader.Request) (content []byte, err error) {
	request.Read = func(r io.Reader) (err error) {
		limit := nameNodeRoute.ResponseLimit.Bytes
		content, err = io.ReadAll(io.LimitReader(r, limit+1))
		if int64(len(content)) > limit {
			return dfs.Errorf(dfs.TooLarge, "the response has more than %d bytes", limit)
		}
		return err
	}
	if err := c.askDaemon(ctx, d, nameNodeRoute, relayRoute, request); err != nil {
		return nil, err
	}
	return content, nil
}

// LogLevel is how much a daemon logs.
type LogLevel struct {
	Level string `json:"level"`             // trace, debug, info, warn or error; none without a log
	Then  string `json:"then,omitempty"`    // the level that follows a temporary Level; else ""
	Left  int64  `json:"left_ms,omitempty"` // milliseconds until the level changes to Then
}

// LogLevel returns how much a daemon logs.
func (c *Client) LogLevel(ctx context.Context, d Server) (level LogLevel, err error) {
	err = c.askDaemon(ctx, d, protocol.GetLogLevel, protocol.NodeGetLogLevel, leader.Request{Out: &level})
	return level, err
}

// SetLogLevel sets a daemon's log level for a period of up to a week, or, for a period of 0, until the daemon exits.
// The error is client.ErrInvalid for an unknown level.
func (c *Client) SetLogLevel(ctx context.Context, d Server, name string, period time.Duration) (level LogLevel, err error) {
	request := protocol.LogLevelRequest{Level: name, For: period.Milliseconds()}
	if period > 0 {
		request.For = max(1, request.For) // 0 would mean for ever
	}
	err = c.askDaemon(ctx, d, protocol.SetLogLevel, protocol.NodeSetLogLevel, leader.Request{Body: request, Out: &level})
	return level, err
}

// About returns a daemon's version, its settings and the sizes of its state. The fields are
// for people, and differ from version to version.
func (c *Client) About(ctx context.Context, d Server) (about json.RawMessage, err error) {
	err = c.askDaemon(ctx, d, protocol.About, protocol.NodeAbout, leader.Request{Out: &about})
	return about, err
}

// RecentLog returns the latest lines of a daemon's log, about 1 MiB at most.
func (c *Client) RecentLog(ctx context.Context, d Server) ([]byte, error) {
	return c.fetch(ctx, d, protocol.RecentLog, protocol.NodeRecentLog, leader.Request{})
}

// MetricsOf is Metrics for a daemon that may be on another machine of a secured cluster.
func (c *Client) MetricsOf(ctx context.Context, d Server) ([]byte, error) {
	return c.fetch(ctx, d, protocol.Metrics, protocol.NodeMetrics, leader.Request{})
}

// Profile returns a daemon's Go profile with the name goroutine, heap, allocs or threadcreate. The format is that of
// 'go tool pprof' unless text is set. The error is client.ErrForbidden when the cluster is open and the daemon is on
// another machine.
func (c *Client) Profile(ctx context.Context, d Server, name string, text bool) ([]byte, error) {
	request := leader.Request{Args: []string{name}}
	if text {
		request.Query = url.Values{protocol.QueryDebug: {"1"}} // pprof's debug=1 selects text
	}
	return c.fetch(ctx, d, protocol.Profile, protocol.NodeProfile, request)
}

// CPUProfile is Profile for the processor, which is watched for 1 to 30 whole seconds.
func (c *Client) CPUProfile(ctx context.Context, d Server, period time.Duration) ([]byte, error) {
	query := url.Values{protocol.QuerySeconds: {strconv.Itoa(int(period / time.Second))}}
	return c.fetch(ctx, d, protocol.Profile, protocol.NodeProfile, leader.Request{Args: []string{"profile"}, Query: query, TryTimeout: period})
}
