package admin

import (
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// statusTimeout is for one NameNode, which asks the others first.
const statusTimeout = 8 * time.Second

// Status tells how the cluster is. It needs the grant metrics, and no leader: when the first
// NameNode that answers knows none, or none answers soon, all are asked once, since that one may
// be cut off. It does not wait for an election. The error is client.ErrUnavailable when nobody answers.
func (c *Client) Status(ctx context.Context) (health.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, min(c.session.Timeout, statusTimeout))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	type response struct {
		status health.Status
		err    error
	}
	endpoints := c.session.NameNodes.Endpoints()
	responses := make(chan response, len(endpoints))
	var best *response       // among those that name no leader
	next := time.NewTimer(0) // fires when the next NameNode is to be asked
	defer next.Stop()
	for requested, heard := 0, 0; heard < len(endpoints); {
		select {
		case <-next.C:
			if requested == len(endpoints) {
				continue
			}
			endpoint := endpoints[requested]
			asking.Go(func() {
				var a response
				a.err = c.session.NameNodes.DoAt(ctx, endpoint, protocol.GetStatus, leader.Request{Out: &a.status})
				responses <- a
			})
			requested++
			next.Reset(time.Second / 2) // do not wait longer for a slow one before asking another
		case a := <-responses:
			if a.err == nil && a.status.Leader != "" {
				return a.status, nil
			}
			if best == nil || rankResponse(&a.status, a.err) > rankResponse(&best.status, best.err) {
				best = &a
			}
			heard++
			next.Reset(0) // this one knows no leader, so ask the next at once
		}
	}
	return best.status, c.session.Result(best.err)
}

// rankResponse ranks responses that name no leader; higher is better. A status ranks by how many NameNodes its sender
// reaches. Below any status comes a rejection, and last no response at all.
func rankResponse(s *health.Status, err error) (rank int) {
	if err != nil {
		if slices.Contains([]dfs.Code{dfs.Unavailable, dfs.Timeout}, dfs.CodeOf(err)) {
			return -2 // no response
		}
		return -1 // a rejection
	}
	for _, n := range s.NameNodes {
		if n.Reachable {
			rank++
		}
	}
	return rank
}

// History returns the events of the cluster, its traffic of the last hour and its usage of the last
// week, as far as they are later than since. It needs the grant metrics, and no leader.
func (c *Client) History(ctx context.Context, since time.Time) (health.History, error) {
	var history health.History
	request := leader.Request{Out: &history}
	if !since.IsZero() {
		request.Query = url.Values{protocol.QuerySince: {since.UTC().Format(time.RFC3339Nano)}}
	}
	err := c.call(ctx, protocol.GetHistory, request)
	return history, err
}
