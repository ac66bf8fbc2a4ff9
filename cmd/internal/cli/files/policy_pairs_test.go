package files

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
)

func TestPolicySaysWhatPairsSurvive(t *testing.T) {
	for want, p := range map[string]client.Policy{
		"4+2 on 3 servers, two shards on each;":           {InUse: "4+2", DataNodes: 3, Replication: 3},
		"4+2 on 4 servers, up to two shards on each;":     {InUse: "4+2", DataNodes: 4, Replication: 3},
		"any 1 server, or any 2 disks; while a server is": {InUse: "4+2", DataNodes: 3, Replication: 3, Margin: new(1), DiskMargin: new(2)},
		"off-site copy": {InUse: "4+2", DataNodes: 3, Replication: 3},
		"any 1 server and 1 disk, or any 3 disks\n":         {InUse: "5+3", DataNodes: 4, Replication: 4},
		"now only 0 servers or 1 disk: the least protected": {InUse: "4+2", DataNodes: 3, Replication: 3, Margin: new(0), DiskMargin: new(1)},
		"cannot be read now":                                {InUse: "4+2", DataNodes: 3, Replication: 3, Margin: new(-1), DiskMargin: new(-1)},
	} {
		var text strings.Builder
		table := display.NewTable(&text)
		p.ServerLosses = 1
		describePairs(table, p)
		if err := table.Flush(); err != nil || !strings.Contains(text.String(), want) {
			t.Errorf("%q is missing in %q: %v", want, text.String(), err)
		}
	}
}
