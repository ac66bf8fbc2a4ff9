package entry

import (
	"context"
	"slices"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// viewTimeout is how long the last leader has to respond before all NameNodes are asked.
const viewTimeout = time.Second

// Group is the Raft group, with what its leader tells the servers.
type Group struct {
	admin.Group
	Plan protocol.ServerPlan `json:"for_servers"` // empty unless the leader has responded
}

// LeaderURL returns the leader's base URL if the leader itself has described the group, and otherwise "".
func (g Group) LeaderURL() string {
	if !g.Leads() {
		return ""
	}
	return g.Leader.URL
}

// HasReplaced tells whether the leader has removed a NameNode from the group on its own, without an operator.
func (g Group) HasReplaced(id dfs.NodeID) bool {
	return slices.Contains(g.Plan.Replaced, id)
}

// Readmits tells whether a server that was kept out of the group has an operator's permission to vote again.
func (g Group) Readmits(server dfs.NodeID) bool {
	return slices.Contains(g.Plan.Readmitted, server)
}

// ConfigVersion returns a stamp that changes whenever the settings of the cluster do. If it is "", the caller has
// to fetch the settings to find out whether they have changed.
func (g Group) ConfigVersion() string { return g.Plan.Config }

// AskLeader returns the group as its leader describes it, or else as another NameNode does. That
// takes one request while the NameNode at lastLeader still leads.
func AskLeader(ctx context.Context, c *client.Client, lastLeader string) (Group, error) {
	if lastLeader != "" {
		if group, err := viewAt(ctx, c, lastLeader); err == nil && group.Leads() {
			return group, nil
		}
	}
	found, _, err := admin.New(c).Members(ctx)
	if err != nil || !found.Leads() {
		return Group{Group: found}, err
	}
	if group, err := viewAt(ctx, c, found.Leader.URL); err == nil && group.Leads() {
		return group, nil
	}
	// The leader has responded to Members, but not at the URL that it advertises. Go without its Plan this time.
	return Group{Group: found}, nil
}

// viewAt asks the NameNode at baseURL, and no other, for its view of the group.
func viewAt(ctx context.Context, c *client.Client, baseURL string) (group Group, err error) {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	err = clientcore.Of(c).NameNodes.DoAt(ctx, baseURL, protocol.GetLeader, leader.Request{Out: &group})
	return group, err
}

// Volunteer asks the leader to add a waiting NameNode to the Raft group, unless the group already has limit members.
func Volunteer(ctx context.Context, c *client.Client, member admin.Address, limit int) error {
	return clientcore.Of(c).Call(ByItself(ctx), protocol.JoinCluster, leader.Request{
		Body: protocol.JoinRequest{ID: dfs.NodeID(member.ID), RaftAddr: member.RaftAddr, URL: member.URL, Limit: limit},
	})
}

// ByItself returns a context whose requests are marked as made by the cluster itself, and not by an operator.
// Do not start a NameNode, a DataNode or a gateway with that context: its requests would inherit the mark.
func ByItself(ctx context.Context) context.Context { return dfs.Traced(ctx, dfs.ServerTrace) }
