package namespace

import "github.com/dfs-go/dfs-go/fsm"

// durable returns the replication whose dfs.MinReplicas a write must reach before it is acknowledged. That is the
// write's own replication. It is 1 in a cluster of one server, and for an upload (which may be nil) that began in
// such a cluster, as its first chunk's single target shows.
func (n *Namespace) durable(replication int, upload *fsm.Upload) int {
	var servers, solitary bool
	n.State.Read(func(s *fsm.State) { servers, solitary = s.Servers(), s.Solitary() })
	if solitary || servers && upload != nil && len(upload.Allocated) > 0 && len(upload.Allocated[0].Targets) == 1 {
		return 1
	}
	return replication
}
