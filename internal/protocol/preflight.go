package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxPlanned is how many changes one PreflightRequest may have.
const MaxPlanned = 64

// PreflightRequest is the body of POST /preflight, a dry run that checks changes without making them.
type PreflightRequest struct {
	Changes     []dfs.Planned `json:"changes,omitempty" dfs:"max=64"`
	Pending     []dfs.Growth  `json:"pending,omitempty" dfs:"max=4096"` // from the last reply, to continue a dry run
	FreeSpaceOf string        `json:"room,omitempty"`                   // a directory whose free space is wanted
}

// PreflightReply answers POST /preflight.
type PreflightReply struct {
	Rejections []ErrorBody   `json:"refusals"`          // one for each change; without a code if it would be accepted
	Pending    []dfs.Growth  `json:"pending,omitempty"` // what the changes so far would add to quotas
	FreeSpace  dfs.FreeSpace `json:"room,omitzero"`
	Space      *dfs.Space    `json:"space,omitempty"` // only if the request has FreeSpaceOf
}

// UsableSpace is how many bytes of files still fit on the DataNodes, with the default replication.
func (r NodesReply) UsableSpace() int64 {
	spaces := make([]health.DataNode, len(r.Nodes))
	for i, n := range r.Nodes {
		spaces[i] = health.DataNode{State: n.State, Writable: n.Writable, Reason: n.Reason, Free: n.Free - n.SharedFree}
	}
	// The earlier usage and the time only serve the forecast, which is not needed here.
	return health.CapacityOf(spaces, dfs.DefaultReplication, nil, time.Time{}).UsableFree
}
