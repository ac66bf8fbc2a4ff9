package inproc_test

import (
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// TestDataNodeThatNobodyReaches: a DataNode whose address is wrong takes part in
// nothing, says so, and does so once it is right.
func TestDataNodeThatNobodyReaches(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		cluster, c := inproc.Run(t, 3, 2, open) // where /ready says why
		addr := cluster.Addr()
		there := "http://" + addr
		open := func(self string) *datanode.DataNode {
			d, err := datanode.New(datanode.Config{
				ID: "dn3", Addr: addr, Self: self, NameNodes: cluster.URLs(), DataDirs: []string{filepath.Join(t.TempDir(), "dn3")},
				Network: cluster.Network("dn3"),
			})
			if err == nil {
				err = d.Open(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			return d
		}
		shut := func(d *datanode.DataNode) {
			if err := d.Close(t.Context()); err != nil {
				t.Error(err)
			}
		}
		d := open("http://127.0.0.1:1")
		virtual.Eventually(t, "dn3 says that nobody reaches it", func() bool {
			response, err := (&http.Client{Transport: port.Transport(t)}).Get(there + "/ready")
			if err != nil {
				return false
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			return err == nil && response.StatusCode == http.StatusServiceUnavailable && strings.Contains(string(body), "set -self")
		})
		inproc.Put(t, c, "/f", inproc.Content(100_000, 1))
		report, err := admin.New(c).Fsck(t.Context())
		if err != nil || report.Healthy {
			t.Errorf("two of three replicas can be read: %+v, %v", report, err)
		}
		nodes, err := admin.New(c).Nodes(t.Context())
		if err != nil || len(nodes) != 2 {
			t.Errorf("%+v, %v", nodes, err)
		}
		shut(d)
		d = open("")
		defer shut(d)
		waitFsck(t, c, "dn3 is up, and the chunks have three replicas", func(r admin.Report) bool { return r.Healthy && isUp(t, c, 3) })
	})
}

func isUp(t *testing.T, c *client.Client, count int) bool {
	nodes, err := admin.New(c).Nodes(t.Context())
	up := 0
	for _, node := range nodes {
		if node.State == protocol.StateUp && node.Problem == "" && node.Version != "" {
			up++
		}
	}
	return err == nil && up == count
}
