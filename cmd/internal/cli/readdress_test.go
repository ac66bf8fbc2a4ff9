package cli_test

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestReaddress(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := newCluster(t, 1, 2)
		s.misused("node ID", "admin", "readdress", "a/b", "http://localhost:1")
		s.misused("not the address of a daemon", "admin", "readdress", "dn1", "localhost:1")
		s.misused("not an address", "admin", "readdress", "nn1", "x", "http://localhost:1")
		s.fails("there is no DataNode dn9", "admin", "readdress", "dn9", "http://localhost:1")
		var nodes protocol.NodesReply
		decode(t, s.run("--json", "nodes"), &nodes)
		urls := make(map[string]string)
		for _, node := range nodes.Nodes {
			urls[string(node.ID)] = node.URL
		}
		s.fails("another daemon (dn2) responds there; nothing was changed", "admin", "readdress", "dn1", urls["dn2"])
		alias := strings.Replace(urls["dn1"], "127.0.0.1", "localhost", 1)
		s.equal("DataNode dn1 is at "+alias+" now\n", "admin", "readdress", "dn1", alias)
		expectWords(t, s.ok("nodes"), alias)
	})
}
