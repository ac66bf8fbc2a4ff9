package leader

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// DescribeNodes returns all DataNodes.
func (c *Current) DescribeNodes() protocol.NodesReply {
	response := protocol.NodesReply{Nodes: []protocol.NodeInfo{}}
	for _, node := range KnownNodes(c.self.State, c.Leading()) {
		response.Nodes = append(response.Nodes, NodeInfo(&node))
	}
	if l := c.Leading(); l != nil {
		// DataNodes may share a file system. FreeShares divides its free space among them, by their disks' vitals.
		described := make([]health.DataNode, len(response.Nodes))
		for i := range response.Nodes {
			n := &response.Nodes[i]
			l.Contacts.Show(n)
			described[i] = health.DataNode{ID: string(n.ID), State: n.State, Writable: n.Writable, Free: n.Free}
			l.Contacts.Describe(&described[i])
		}
		for i, share := range health.FreeShares(described) {
			response.Nodes[i].SharedFree = response.Nodes[i].Free - share
		}
	}
	return response
}

// NodeInfo describes a row of the DataNode table.
func NodeInfo(node *fsm.Node) protocol.NodeInfo {
	return protocol.NodeInfo{
		ID: node.ID, URL: node.URL, Rack: node.Rack, State: StateOf(node), Service: ServiceOf(node.Service), Writable: node.Writable,
		Capacity: node.Capacity, Used: node.Used, Free: node.Free, Chunks: node.Chunks,
		Incarnation: node.Incarnation, LastHeartbeat: node.LastHeartbeat.UTC(), Healed: node.Healed,
	}
}

// DescribeMembers returns the members by ID, with what the leader knows of them if this NameNode leads.
func (c *Current) DescribeMembers() ([]protocol.Member, error) {
	members, err := c.self.ListMembers()
	for i := range members {
		m := &members[i]
		switch l := c.Leading(); {
		case l == nil: // a follower knows no more
		case m.ID == c.self.ID:
			m.Incarnation, m.Version = c.self.Incarnation.Count, dfs.Version
		default:
			l.NameNodes.Show(m)
		}
	}
	return members, err
}
