package namenode

import (
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// acceptClock makes the leader's clock the cluster's time, and responds with how far that time has moved.
func (n *NameNode) acceptClock(c *api.Request) (api.Reply, error) {
	if c.ContentLength != 0 {
		if err := c.Decode(&protocol.Empty{}); err != nil {
			return api.Reply{}, err
		}
	}
	l := n.current.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	before, err := l.SetClock(c.Context())
	if err != nil {
		return api.Reply{}, err
	}
	if before.Trusted() {
		return api.OK(protocol.AcceptClockReply{Time: before.Time.UTC()}), nil
	}
	from := before.Time
	// If the operator confirms a jump of the clock, count the move from before that jump: nothing has expired since.
	if !before.JumpedFrom.IsZero() && before.Ahead <= leader.ClockTolerance {
		from = before.JumpedFrom
	}
	now := before.Time.Add(-before.Ahead) // the leader's wall clock
	n.logger.Warn("the operator has set the cluster's time", "from", from.UTC(), "to", now.UTC())
	return api.OK(protocol.AcceptClockReply{Time: now.UTC(), MovedSeconds: now.Sub(from).Seconds()}), nil
}
