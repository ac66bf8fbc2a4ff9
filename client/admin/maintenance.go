package admin

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// StartMaintenance postpones the re-replication of a server's or DataNode's chunks while it is down, for a period
// of up to 7 days from now, and returns the end of that period. Chunks that could not survive another loss are
// repaired all the same. The error is client.ErrNotFound for an unknown name, and client.ErrConflict for one that
// is drained.
func (c *Client) StartMaintenance(ctx context.Context, name string, period time.Duration) (until time.Time, err error) {
	if period < time.Second || period > dfs.MaxMaintenance {
		return until, c.session.Result(dfs.Errorf(dfs.Invalid, "maintenance lasts from 1s to 7d, not %s", period))
	}
	return c.setMaintenance(ctx, period, protocol.MaintenanceRequest{ID: dfs.NodeID(name)})
}

// ExpectRestart is StartMaintenance for a server that is about to restart. The postponement also ends when
// the server starts again. If the server is in maintenance already, that maintenance stays as it is.
func (c *Client) ExpectRestart(ctx context.Context, name string, period time.Duration) (until time.Time, err error) {
	if period < time.Second || period > dfs.MaxMaintenance {
		return until, c.session.Result(dfs.Errorf(dfs.Invalid, "a restart is expected for 1s to 7d, not %s", period))
	}
	return c.setMaintenance(ctx, period, protocol.MaintenanceRequest{ID: dfs.NodeID(name), Restart: true})
}

// EndMaintenance stops postponing re-replication for a server. It also ends the wait that follows a graceful stop.
func (c *Client) EndMaintenance(ctx context.Context, name string) error {
	_, err := c.setMaintenance(ctx, 0, protocol.MaintenanceRequest{ID: dfs.NodeID(name)})
	return err
}

// setMaintenance sends the request for a period from now, and returns its end. A period of 0 ends the maintenance.
func (c *Client) setMaintenance(ctx context.Context, period time.Duration, request protocol.MaintenanceRequest) (time.Time, error) {
	request.Seconds = int64(period / time.Second)
	var reply protocol.MaintenanceReply
	err := c.call(ctx, protocol.SetMaintenance, leader.Request{Body: request, Out: &reply})
	return reply.Until, err
}
