package nodes

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// Members serves the requests of NameNodes, and the requests about them.
type Members struct {
	api.Backend
	Table *Table // for DataNodes that an operator moves
}

// Endpoints lists the routes that Members serves.
func (m *Members) Endpoints() []api.Endpoint {
	return []api.Endpoint{
		{Route: protocol.GetLeader, Serve: m.getLeader},
		{Route: protocol.Announce, Serve: m.announce},
		{Route: protocol.JoinCluster, Serve: m.joinCluster},
		{Route: protocol.RemoveMember, Serve: m.removeMember},
		{Route: protocol.TransferLead, Serve: m.transferLead},
		{Route: protocol.Readdress, Serve: m.readdress},
		{Route: protocol.GetUpgrade, Serve: m.getUpgrade},
		{Route: protocol.Finalize, Serve: m.finalize},
	}
}

func (m *Members) getLeader(*api.Request) (api.Reply, error) {
	members, err := m.DescribeMembers()
	if err != nil {
		return api.Reply{}, err
	}
	response := protocol.LeaderReply{ClusterID: m.ClusterID(), Term: m.Raft.Term(), NodeID: m.ID, Members: members}
	m.State.Read(func(s *fsm.State) {
		response.Generation, response.AppliedIndex = s.Generation(), s.AppliedIndex()
		response.EncryptionRequired = s.RequiresEncryption()
	})
	if target, ok := m.KnownLeader(); ok {
		response.Leader = &target
	}
	response.ForServers = m.serverPlan()
	return api.OK(response), nil
}
