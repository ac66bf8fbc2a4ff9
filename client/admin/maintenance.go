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
	return c.setMaintenance(ctx, name, period, false)
}

// ExpectRestart is StartMaintenance for a server that is about to restart. The wait also ends with
// its next start, and a maintenance that the server is in stays as it is.
func (c *Client) ExpectRestart(ctx context.Context, name string, period time.Duration) (until time.Time, err error) {
	if period < time.Second || period > dfs.MaxMaintenance {
		return until, c.session.Result(dfs.Errorf(dfs.Invalid, "a restart is expected for 1s to 7d, not %s", period))
	}
	return c.setMaintenance(ctx, name, period, true)
}

// EndMaintenance stops postponing re-replication for a server. It also ends the wait that follows a graceful stop.
func (c *Client) EndMaintenance(ctx context.Context, name string) error {
	_, err := c.setMaintenance(ctx, name, 0, false)
	return err
}

func (c *Client) setMaintenance(ctx context.Context, name string, period time.Duration, restart bool) (time.Time, error) {
	request := protocol.MaintenanceRequest{ID: dfs.NodeID(name), Seconds: int64(period / time.Second), Restart: restart}
	var reply protocol.MaintenanceReply
	err := c.call(ctx, protocol.SetMaintenance, leader.Request{Body: request, Out: &reply})
	return reply.Until, err
}
