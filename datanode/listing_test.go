package datanode_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The response to the first heartbeat is long on its way, and until then the node refuses chunks.
func TestListedOnlyOnceItTakesChunks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 1, 1)
		cluster.Delay("nn1", "dn2", 150*time.Millisecond)
		succeeds(t, cluster.StartDataNode(t.Context(), "dn2"))
		virtual.Eventually(t, "dn2 is listed as up", func() bool {
			nodes, err := admin.New(c).Nodes(t.Context())
			return err == nil && slices.ContainsFunc(nodes, func(n admin.Node) bool { return n.ID == "dn2" && (n.State == admin.StateUp || n.Writable) })
		})
		if !cluster.DataNode("dn2").Standing().Accepted {
			t.Error("it still refuses chunks")
		}
		replicas := 2
		result, err := c.Upload(t.Context(), "/file", strings.NewReader("data"), client.UploadOptions{Replication: &replicas})
		if err != nil || result.UnderReplicated > 0 {
			t.Errorf("%+v, %v", result, err)
		}
	})
}
