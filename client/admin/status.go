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

// statusTimeout bounds a call of Status. It allows for a NameNode asking the other NameNodes before it responds.
const statusTimeout = 8 * time.Second

// Status returns the state of the cluster. It needs the grant metrics, and works without a leader. It returns the first
// response that names a leader. A NameNode that is slow or knows no leader may be cut off, so Status then asks the
// next, each once, and in the end returns the best response. It does not wait for an election. The error is
// client.ErrUnavailable if no NameNode responds.
func (c *Client) Status(ctx context.Context) (health.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, min(c.session.Timeout, statusTimeout))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel() // runs before Wait, and so ends the requests that are still in flight
	type response struct {
		status health.Status
		err    error
	}
	endpoints := c.session.NameNodes.Endpoints()
	responses := make(chan response, len(endpoints))
	var best *response       // among those that name no leader
	next := time.NewTimer(0) // fires when the next NameNode is to be asked
	defer next.Stop()
	for requested, received := 0, 0; received < len(endpoints); {
		select {
		case <-next.C:
			if requested == len(endpoints) {
				continue
			}
			endpoint := endpoints[requested]
			asking.Go(func() {
				var r response
				r.err = c.session.NameNodes.DoAt(ctx, endpoint, protocol.GetStatus, leader.Request{Out: &r.status})
				responses <- r
			})
			requested++
			next.Reset(time.Second / 2) // do not wait longer for a slow one before asking another
		case r := <-responses:
			if r.err == nil && r.status.Leader != "" {
				return r.status, nil
			}
			if best == nil || rankResponse(&r.status, r.err) > rankResponse(&best.status, best.err) {
				best = &r
			}
			received++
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

// History returns the events of the cluster, its traffic of the last hour and its usage of the last week. It leaves out
// everything up to the time since. It needs the grant metrics, and works without a leader.
func (c *Client) History(ctx context.Context, since time.Time) (health.History, error) {
	var history health.History
	request := leader.Request{Out: &history}
	if !since.IsZero() {
		request.Query = url.Values{protocol.QuerySince: {since.UTC().Format(time.RFC3339Nano)}}
	}
	err := c.call(ctx, protocol.GetHistory, request)
	return history, err
}
