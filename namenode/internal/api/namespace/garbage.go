package namespace

import (
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// releaseGarbage lets the DataNodes delete all garbage chunks that the leader is holding back, and deletes the undo
// snapshots.
func (n *Namespace) releaseGarbage(c *api.Request) (api.Reply, error) {
	if c.ContentLength != 0 {
		if err := c.Decode(&protocol.Empty{}); err != nil {
			return api.Reply{}, err
		}
	}
	if err := n.State.ReadIndex(c.Context()); err != nil {
		return api.Reply{}, err
	}
	l := n.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	reply := protocol.ReleaseGarbageReply{Bytes: l.HeldBack.Release()}
	undone, err := l.Undo.Release()
	reply.Bytes += undone
	n.Logger.Warn("garbage that was held back is released", "bytes", reply.Bytes)
	return api.OK(reply), err
}
