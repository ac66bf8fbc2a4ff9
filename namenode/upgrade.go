package namenode

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// foundingTime is how long a new group has to bring all its members up, if it is to begin at the highest feature
// level.
const foundingTime = 10 * time.Minute

// raiseToFloor raises the cluster's feature level to dfs.FloorLevel, the lowest that this version works at. It need
// not ask the other members: a NameNode talks Raft only with members that support the floor, so a majority of those
// has elected this leader.
func (n *NameNode) raiseToFloor(ctx context.Context) error {
	before := n.member.Level()
	if before >= dfs.FloorLevel {
		return nil
	}
	if _, err := n.member.State.Propose(ctx, &fsm.RaiseLevel{Level: dfs.FloorLevel, Needs: dfs.FloorVersion}, fsm.RequestInfo{}); err != nil {
		return err
	}
	n.logger.Info("the feature level of the cluster was raised to the lowest that this version works at", "from", before, "level", dfs.FloorLevel, "needs", dfs.FloorVersion)
	return nil
}
