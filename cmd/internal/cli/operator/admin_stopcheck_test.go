package operator

import (
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func TestRebootCheckSaysWhichUpgradePathApplies(t *testing.T) {
	for name, test := range map[string]struct {
		level                           uint64
		nameNode, dataNode, state, says string
	}{
		"finalized":               {dfs.FloorLevel, dfs.FloorVersion, dfs.Version, "up", ""},
		"a later major version":   {dfs.FloorLevel, "1.0.0", "", "up", ""},
		"not finalized":           {dfs.FloorLevel - 1, dfs.FloorVersion, dfs.FloorVersion, "up", "dfs admin upgrade finalize"},
		"an old cluster":          {dfs.FloorLevel - 1, "0.10.0", "0.9.0", "up", "dn1 runs 0.9.0, nn1 runs 0.10.0: take a backup, stop all daemons"},
		"an old DataNode is left": {dfs.FloorLevel, dfs.FloorVersion, "0.10.0", "up", "dn1 runs 0.10.0: upgrade and restart those first"},
		"an old DataNode is dead": {dfs.FloorLevel, dfs.FloorVersion, "0.10.0", "down", ""},
	} {
		said := belowFloor(&health.Status{
			Leader: "nn1", Level: test.level,
			NameNodes: []health.NameNode{{ID: "nn1", Version: test.nameNode}},
			DataNodes: []health.DataNode{{ID: "dn1", Version: test.dataNode, State: test.state}},
		})
		if !strings.Contains(said, test.says) || (said == "") != (test.says == "") {
			t.Errorf("%s: %q; want %q", name, said, test.says)
		}
	}
}
