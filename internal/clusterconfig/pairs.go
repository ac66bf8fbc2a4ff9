package clusterconfig

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// pairsUsed is a row that Table.Set adds when ShardsPerServer becomes 2, and that is never removed. A pair is two
// shards of a stripe on one server. Pairs outlast the setting, so DataNodes must go on keeping their two shards on
// different disks.
var pairsUsed = dfs.ConfigValue{Key: ShardsPerServer.Name + "/used", Value: "true"}

// allowsPairs is the row of a cluster in which ShardsPerServer is 2. No node has a value of its own.
var allowsPairs = dfs.ConfigValue{Key: ShardsPerServer.Name, Value: "2"}

// Pairs tells whether a server may be given two shards of a stripe, and whether that ever was so.
func (t Table) Pairs() (allowed, used bool) {
	return slices.Contains(t, allowsPairs), slices.Contains(t, pairsUsed)
}
