package inproc_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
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

func TestARemovalWaitsForAVoterThatRestarts(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		const timeout = 40 * time.Second
		cluster, c := inproc.Run(t, 3, 0)
		operator := admin.New(inproc.NewClient(t, client.Config{NameNodes: cluster.URLs(), Credential: cluster.Credential(), Timeout: timeout}))
		leader := inproc.LeaderID(t, c)
		followers := slices.DeleteFunc([]dfs.NodeID{"nn1", "nn2", "nn3"}, func(id dfs.NodeID) bool { return id == leader })
		must(t, cluster.Stop(followers[0]))

		began := time.Now()
		err := operator.RemoveMember(t.Context(), string(followers[1]))
		if waited := time.Since(began); !errors.Is(err, client.ErrConflict) || waited < timeout || waited > 2*timeout {
			t.Errorf("while the voter stays away, after %s: %v", waited, err)
		}

		removed := make(chan error, 1)
		go func() { removed <- operator.RemoveMember(t.Context(), string(followers[1])) }()
		time.Sleep(timeout / 2)
		must(t, cluster.Start(t.Context(), followers[0]))
		must(t, <-removed)
		waitMembers(t, c, func(roles map[dfs.NodeID]string) bool { return len(roles) == 2 })
	})
}

func TestTheRemovalOfTheOnlyVoterFailsAtOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		_, c := inproc.Run(t, 1, 0)
		began := time.Now()
		err := admin.New(c).RemoveMember(t.Context(), "nn1")
		if waited := time.Since(began); !errors.Is(err, client.ErrConflict) || waited > time.Second {
			t.Errorf("after %s: %v", waited, err)
		}
	})
}
