package server

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/server/internal/entry"
)

const (
	restartWait     = 10 * time.Minute // for which repair waits for a server after a graceful stop
	announceTimeout = 3 * time.Second  // for which a stop waits for the leader
)

// announceRestart tells the leader that this server is expected back, so that repair waits for it. It does nothing
// if the server ends by a fault, or if the cluster has not accepted it as the server of its name.
func (s *server) announceRestart(ctx context.Context) {
	select {
	case <-s.done: // before Close has finished, only a fault closes it
		return
	default:
	}
	if !s.dataNode.Load().Standing().Accepted {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), announceTimeout)
	defer cancel()
	until, err := entry.AnnounceRestart(ctx, s.client, s.record.DataNodeID, restartWait)
	switch {
	case err != nil:
		s.logger.Info("the cluster was not told of this stop, so repair does not wait for this server", "reason", err)
	case !until.IsZero():
		s.logger.Info("repair waits for this server, except for chunks with no margin left", "until", until)
	}
}
