package namenode

import (
	"context"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// identify says which process this is.
func (n *self) identify() protocol.IdentityReply {
	me := n.meta.Current()
	return protocol.IdentityReply{
		ID: n.config.ID, Role: dfs.RoleNameNode, ClusterID: me.ClusterID, Generation: me.Generation, Instance: me.Instance,
		Incarnation: n.incarnation.Count, Nonce: n.incarnation.Nonce,
		Version: dfs.Version, MinLevel: fsm.MinLevel, MaxLevel: fsm.MaxLevel, Time: n.config.Now().UnixMilli(),
	}
}

func (n *NameNode) getIdentity(*api.Call) (api.Reply, error) {
	return api.OK(n.identify()), nil
}

// reachFor dials another daemon for somebody who wants to know whether it can
// be reached from here.
func (n *NameNode) reachFor(c *api.Call) (api.Reply, error) {
	var request protocol.ReachRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	answer, err := n.desk.Reach(c.Context(), request)
	if err != nil {
		return api.Reply{}, err
	}
	return api.OK(answer), nil
}

// dialer dials others and compares their clocks with the one of this NameNode.
func (n *self) dialer() *probe.Dialer {
	return &probe.Dialer{Peers: n.peers, Now: n.config.Now}
}

// dialRaft sees whether the NameNode that is wanted answers at a Raft address.
func (n *self) dialRaft(ctx context.Context, addr string, want probe.Want) probe.Problem {
	peer, err := n.group.Probe(ctx, addr)
	switch code := dfs.CodeOf(err); {
	case code == dfs.Conflict || code == dfs.WrongCluster:
		return protocol.ReachAnother
	case err != nil:
		return protocol.ReachNobody
	case peer.ID != want.ID || want.Instance != "" && peer.Instance != want.Instance:
		return protocol.ReachAnother
	}
	return ""
}
