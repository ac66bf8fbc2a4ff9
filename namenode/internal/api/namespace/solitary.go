package namespace

import "github.com/dfs-go/dfs-go/fsm"

// durable returns the replication that decides, through dfs.MinReplicas, how many replicas a write needs before it is
// acknowledged. That is the write's own replication, except in a cluster of one 'dfs server', where it is 1. It stays 1
// for an upload that began before a second server joined. The upload is nil for a write that has none.
func (n *Namespace) durable(replication int, upload *fsm.Upload) int {
	var runByServers, solitary bool
	n.State.Read(func(s *fsm.State) { runByServers, solitary = s.Servers(), s.Solitary() })
	beganWithOneTarget := upload != nil && len(upload.Allocated) > 0 && len(upload.Allocated[0].Targets) == 1
	beganSolitary := runByServers && beganWithOneTarget
	if solitary || beganSolitary {
		return 1
	}
	return replication
}
