package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// MaxPlanned is how many changes one PreflightRequest may have.
const MaxPlanned = 64

// PreflightRequest is the body of POST /preflight.
type PreflightRequest struct {
	Changes     []dfs.Planned `json:"changes,omitempty" dfs:"max=64"`
	Pending     []dfs.Growth  `json:"pending,omitempty" dfs:"max=4096"` // of the last reply, to go on with a series
	FreeSpaceOf string        `json:"room,omitempty"`                   // a directory whose free space is wanted
}

// PreflightReply answers POST /preflight.
type PreflightReply struct {
	Rejections []ErrorBody   `json:"refusals"` // one for each change; without a code if it would be accepted
	Pending    []dfs.Growth  `json:"pending,omitempty"`
	FreeSpace  dfs.FreeSpace `json:"room,omitzero"`
	Space      *dfs.Space    `json:"space,omitempty"` // comes with FreeSpaceOf
}

// UsableSpace is how many bytes of files still fit on the DataNodes, with the default replication.
func (r NodesReply) UsableSpace() int64 {
	spaces := make([]health.DataNode, len(r.Nodes))
	for i, n := range r.Nodes {
		spaces[i] = health.DataNode{State: n.State, Writable: n.Writable, Reason: n.Reason, Free: n.Free - n.SharedFree}
	}
	return health.CapacityOf(spaces, dfs.DefaultReplication, nil, time.Time{}).UsableFree
}
