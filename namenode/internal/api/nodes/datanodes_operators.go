package nodes

import (
	"context"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/probe"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// drainNode has a DataNode emptied.
func (t *Table) drainNode(c *api.Request) (api.Reply, error) {
	return t.changeService(c, func(s fsm.Service) fsm.Service {
		if s == fsm.Drained { // it is empty already
			return s
		}
		return fsm.Draining
	})
}

// undrainNode puts a DataNode back into service.
func (t *Table) undrainNode(c *api.Request) (api.Reply, error) {
	return t.changeService(c, func(fsm.Service) fsm.Service { return fsm.InService })
}

// changeService sets the service state of a DataNode (in service, draining or drained) to what change returns, and
// responds with the node. Asking for the current state is no error.
func (t *Table) changeService(c *api.Request, change func(fsm.Service) fsm.Service) (api.Reply, error) {
	l := t.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	var request protocol.DrainRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	id, err := dfs.ParseNodeID(string(request.ID))
	if err != nil {
		return api.Reply{}, err
	}
	c.Subject = string(id)
	isDrain := change(fsm.InService) == fsm.Draining
	if request.Check && isDrain { // only a drain can be checked in advance
		if err := l.Services.CheckDrain(c.Context(), id); err != nil {
			return api.Reply{}, err
		}
	}
	node, err := l.Services.Change(c.Context(), id, change, c.RequestInfo())
	if err != nil {
		return api.Reply{}, err
	}
	return api.OK(leader.NodeInfo(&node)), nil
}

// setMaintenance begins or ends the maintenance of a DataNode, during which repair waits for it to return.
func (t *Table) setMaintenance(c *api.Request) (api.Reply, error) {
	l := t.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	var request protocol.MaintenanceRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	id, err := dfs.ParseNodeID(string(request.ID))
	if err != nil {
		return api.Reply{}, err
	}
	c.Subject = string(id)
	until, err := l.Services.SetMaintenance(c.Context(), &request, c.RequestInfo())
	return api.OK(protocol.MaintenanceReply{Until: until.UTC()}), err
}

// forgetNode takes a DataNode that never comes back out of the node table.
func (t *Table) forgetNode(c *api.Request) (api.Reply, error) {
	l := t.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	var request protocol.ForgetRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	id, err := dfs.ParseNodeID(string(request.ID))
	if err != nil {
		return api.Reply{}, err
	}
	c.Subject = string(id)
	// Lose is how many chunks the operator agrees to lose with the node; nil for none.
	if request.Lose != nil && *request.Lose < 0 {
		return api.Reply{}, dfs.Errorf(dfs.Invalid, "%d chunks cannot be lost", *request.Lose)
	}
	return api.OK(protocol.Empty{}), l.Services.Forget(c.Context(), id, request.Lose, c.RequestInfo())
}

// listNodes shows the node table.
func (t *Table) listNodes(*api.Request) (api.Reply, error) { return api.OK(t.DescribeNodes()), nil }

// reportUnreachable takes a client's report that it cannot reach some DataNodes. The leader only probes them.
func (t *Table) reportUnreachable(c *api.Request) (api.Reply, error) {
	l := t.Leading()
	if l == nil {
		return api.Reply{}, api.NotLeader()
	}
	var request protocol.UnreachableRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if len(request.IDs) > protocol.MaxUnreachable {
		return api.Reply{}, dfs.Errorf(dfs.TooLarge, "%d DataNodes are too many for one report: name at most %d", len(request.IDs), protocol.MaxUnreachable)
	}
	l.Contacts.Complain("a client", request.IDs)
	return api.OK(protocol.Empty{}), nil
}

// readdress registers a new URL for a DataNode, even if a process still runs at the old URL. That process is refused
// from now on.
func (t *Table) readdress(ctx context.Context, request *protocol.ReaddressRequest) error {
	l := t.Leading()
	if l == nil {
		return api.NotLeader()
	}
	var node fsm.Node
	err := t.State.Confirmed(ctx, func() error {
		known := false
		t.State.Read(func(s *fsm.State) { node, known = s.Node(request.ID) })
		if !known {
			return dfs.Errorf(dfs.NotFound, "there is no DataNode %s; a NameNode is moved with its Raft address: dfs admin readdress %s RAFT_ADDR HTTP_URL", request.ID, request.ID)
		}
		return nil
	})
	if err != nil {
		return err
	}
	request.URL = t.servedAt(request.URL)
	if err := l.Contacts.CheckNotLoopback(request.ID, map[string]string{"-self": request.URL}); err != nil {
		return err
	}
	want := probe.Want{ID: node.ID, Role: dfs.RoleDataNode, ClusterID: t.ClusterID(), Instance: node.Instance}
	response, err := l.Contacts.MustReach(ctx, leader.Subject{URL: request.URL, Want: want})
	if err != nil {
		return err
	}
	incarnation := max(response.Incarnation, node.Incarnation) // a DataNode with the short heartbeat has none
	_, err = t.State.Propose(ctx, &fsm.RegisterNode{ID: node.ID, URL: request.URL, Rack: node.Rack, Instance: node.Instance, Incarnation: incarnation}, fsm.RequestInfo{})
	if err != nil {
		return err
	}
	l.Contacts.Moved(leader.Claim{ID: node.ID, URL: request.URL, Instance: node.Instance, Incarnation: incarnation}, response)
	t.Logger.Info("DataNode was readdressed", "id", node.ID, "from", node.URL, "to", request.URL, "incarnation", incarnation)
	return nil
}
