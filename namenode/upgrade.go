package namenode

import (
	"context"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// foundingTime is how long a new group may take to have all its members up, to
// begin at the highest level.
const foundingTime = 10 * time.Minute

// raiseToFloor asks nobody: a NameNode talks Raft only with members that support the floor, so a majority
// of those has elected this leader.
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
