package namenode

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// identify says which process this is.
func (n *self) identify() protocol.IdentityReply {
	me := n.member.Meta.Current()
	return protocol.IdentityReply{
		ID: n.config.ID, Role: dfs.RoleNameNode, ClusterID: me.ClusterID, Generation: me.Generation, Instance: me.Instance,
		Incarnation: n.member.Incarnation.Count, Nonce: n.member.Incarnation.Nonce,
		Version: dfs.Version, MinLevel: fsm.MinLevel, MaxLevel: fsm.MaxLevel, Time: n.config.Now().UnixMilli(),
	}
}

func (n *NameNode) getIdentity(*api.Request) (api.Reply, error) {
	return api.OK(n.identify()), nil
}

// reachFor dials the daemon that a request names, and responds whether that daemon can be reached from here.
func (n *NameNode) reachFor(c *api.Request) (api.Reply, error) {
	var request protocol.ReachRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	response, err := n.desk.Reach(c.Context(), request)
	if err != nil {
		return api.Reply{}, err
	}
	return api.OK(response), nil
}
