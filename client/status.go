package client

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/peer"
)

const probeTimeout = 3 * time.Second // of one request to one daemon

// checkDataNode runs the health check of a DataNode. If the DataNode is unhealthy, its status text is the error.
func (c *Client) checkDataNode(ctx context.Context, baseURL string) error {
	return c.probe(ctx, baseURL, protocol.Health, func(response *http.Response) error {
		var health protocol.HealthReply
		const strict = false
		if err := protocol.DecodeJSON(response.Body, protocol.Health.ResponseLimit.Bytes, strict, &health); err != nil {
			return dfs.Errorf(dfs.Unavailable, "its status response at %s is invalid: %w", baseURL, err)
		}
		if response.StatusCode != http.StatusOK {
			return protocol.ErrorBody{Code: dfs.Internal, Message: health.Status}.Err()
		}
		return nil
	})
}

// metrics returns what a daemon measures of itself.
func (c *Client) metrics(ctx context.Context, baseURL string) (text string, err error) {
	err = c.probe(ctx, baseURL, protocol.Metrics, func(response *http.Response) error {
		if response.StatusCode != http.StatusOK {
			return protocol.ReadError(response)
		}
		all, err := io.ReadAll(io.LimitReader(response.Body, protocol.Metrics.ResponseLimit.Bytes))
		if err != nil {
			return dfs.Errorf(dfs.Unavailable, "its response at %s is incomplete: %s", baseURL, peer.Reason(err))
		}
		text = string(all)
		return nil
	})
	return text, err
}

// probe asks one daemon, of whatever kind, about itself.
func (c *Client) probe(ctx context.Context, baseURL string, route protocol.Route, read func(*http.Response) error) error {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var role dfs.Role
	if slices.Contains(c.session.NameNodes.Endpoints(), baseURL) {
		role = dfs.RoleNameNode // the daemon gets the caller's key, once it has proved to be a NameNode
	}
	request := peer.Request{Route: route, Role: role, To: protocol.Target{URL: baseURL}, Anybody: true}
	exchange, err := c.data.Peers().Begin(ctx, request)
	if err != nil {
		return err
	}
	defer exchange.End()
	response, err := exchange.Send()
	if err != nil {
		return dfs.Errorf(dfs.Unavailable, "it does not respond at %s: %s", baseURL, peer.Reason(err))
	}
	defer response.Body.Close()
	return read(response)
}
