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

// LeaderURL returns "" unless the leader itself has described the group.
func (g Group) LeaderURL() string {
	if !g.Leads() {
		return ""
	}
	return g.Leader.URL
}

// HasReplaced tells whether it was the leader that removed a NameNode, and no operator.
func (g Group) HasReplaced(id dfs.NodeID) bool {
	return slices.Contains(g.Plan.Replaced, id)
}

// Readmits tells whether an operator lets a server vote again that is kept out.
func (g Group) Readmits(server dfs.NodeID) bool {
	return slices.Contains(g.Plan.Readmitted, server)
}

// ConfigVersion changes with the settings of the cluster. It is "" if they must be fetched to know.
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
	// The leader has responded at another address than its own, which the next round may have corrected.
	return Group{Group: found}, nil
}

func viewAt(ctx context.Context, c *client.Client, baseURL string) (group Group, err error) {
	ctx, cancel := context.WithTimeout(ctx, viewTimeout)
	defer cancel()
	err = clientcore.Of(c).NameNodes.DoAt(ctx, baseURL, protocol.GetLeader, leader.Request{Out: &group})
	return group, err
}

// Volunteer has a waiting NameNode added to the Raft group, unless that has limit members by now.
func Volunteer(ctx context.Context, c *client.Client, member admin.Address, limit int) error {
	return clientcore.Of(c).Call(ByItself(ctx), protocol.JoinCluster, leader.Request{
		Body: protocol.JoinRequest{ID: dfs.NodeID(member.ID), RaftAddr: member.RaftAddr, URL: member.URL, Limit: limit},
	})
}

// ByItself returns a context whose requests are marked as made by the cluster itself, and not by an operator. No
// role may be started with that context.
func ByItself(ctx context.Context) context.Context { return dfs.Traced(ctx, dfs.ServerTrace) }
