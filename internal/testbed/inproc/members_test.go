package inproc_test

import (
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/testbed/inproc"
	"github.com/dfs-go/dfs-go/internal/testbed/virtual"
	"github.com/dfs-go/dfs-go/namenode"
)

// letIn starts a NameNode at new addresses, and waits until it votes.
func letIn(t *testing.T, cluster *inproc.Cluster, c *client.Client, id dfs.NodeID) *namenode.NameNode {
	t.Helper()
	joiner, err := cluster.StartJoiner(t.Context(), id)
	must(t, err)
	must(t, admin.New(c).Join(t.Context(), admin.Address{ID: string(id), RaftAddr: joiner.RaftAddr(), URL: joiner.URL()}))
	waitMembers(t, c, func(roles map[dfs.NodeID]string) bool { return roles[id] == "voter" })
	return joiner
}

// waitMembers waits until the leader's list of members is as wanted.
func waitMembers(t *testing.T, c *client.Client, wanted func(map[dfs.NodeID]string) bool) {
	t.Helper()
	virtual.Eventually(t, "the members are as wanted", func() bool {
		reply, err := admin.New(c).Leader(t.Context())
		roles := make(map[dfs.NodeID]string)
		for _, m := range reply.Members {
			roles[dfs.NodeID(m.ID)] = m.Role
		}
		return err == nil && wanted(roles)
	})
}
