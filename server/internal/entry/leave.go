package entry

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// AnnounceRestart tells the leader that a DataNode is stopping and will be back, so that the repair of its replicas
// is put off for the duration wait. It returns the time at which that delay ends.
func AnnounceRestart(ctx context.Context, c *client.Client, id dfs.NodeID, wait time.Duration) (time.Time, error) {
	request := protocol.MaintenanceRequest{ID: id, Seconds: int64(wait.Seconds()), Restart: true}
	var reply protocol.MaintenanceReply
	err := clientcore.Of(c).Call(ByItself(ctx), protocol.SetMaintenance, leader.Request{Body: request, Out: &reply})
	return reply.Until, err
}
