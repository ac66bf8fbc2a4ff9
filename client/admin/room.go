package admin

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// UsableRoom is how many bytes of files still fit on the DataNodes that Client.Nodes returns, with
// three replicas. Client.Status says more, and costs more.
func UsableRoom(nodes []Node) int64 {
	spaces := make([]health.DataNode, len(nodes))
	for i, n := range nodes {
		spaces[i] = health.DataNode{State: n.State, Writable: n.Writable, Reason: n.Reason, Free: n.Free - n.SharedFree}
	}
	return health.CapacityOf(spaces, dfs.DefaultReplication, nil, time.Time{}).UsableFree
}
