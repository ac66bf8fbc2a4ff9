package namespace

import (
	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/internal/capacity"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// preflight checks planned changes without making them, and returns a rejection for each that would fail. It locks the
// state for one change at a time.
func (n *Namespace) preflight(c *api.Request) (api.Reply, error) {
	var request protocol.PreflightRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	// pending is how much the changes checked so far would add to each directory with a quota, by inode. The caller
	// passes it from one request of a series to the next.
	pending := make(map[uint64]dfs.Usage)
	for _, g := range request.Pending {
		pending[g.Directory] = g.Size
	}
	reply := protocol.PreflightReply{Rejections: make([]protocol.ErrorBody, len(request.Changes))}
	for i, change := range request.Changes {
		if err := n.checkPlanned(c, change, pending); err != nil {
			reply.Rejections[i] = protocol.BodyOf(err)
		}
	}
	for dir, size := range pending {
		reply.Pending = append(reply.Pending, dfs.Growth{Directory: dir, Size: size})
	}
	var err error
	if request.FreeSpaceOf != "" {
		err = n.addSpace(c, request.FreeSpaceOf, &reply)
	}
	return api.OK(reply), err
}

func (n *Namespace) checkPlanned(c *api.Request, change dfs.Planned, pending map[uint64]dfs.Usage) error {
	p := parser{request: c}
	change.Path = p.path(change.Path.String())
	if change.Op == dfs.PlanRename || change.Op == dfs.PlanCopy {
		change.To = p.path(change.To.String())
	}
	if p.err != nil {
		return p.err
	}
	if change.Op == dfs.PlanS3 {
		now, release := n.ClusterTime(), n.release(change.Bypass)
		return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error { return v.PreflightS3(change, now, release) })
	}
	return n.State.ReadAs(c.By, func(v fsm.View, _ *fsm.State) error { return v.Preflight(change, pending) })
}

// addSpace adds to the reply how much lies in a directory, and how much more fits, by its quotas and by the free space
// of the DataNodes.
func (n *Namespace) addSpace(c *api.Request, dir string, reply *protocol.PreflightReply) error {
	path, err := c.ParsePath(dir)
	if err != nil {
		return err
	}
	var policy dfs.StoragePolicy
	var space dfs.Space
	err = n.State.ReadAs(c.By, func(v fsm.View, s *fsm.State) (err error) {
		reply.FreeSpace, err = v.FreeSpace(path)
		policy = s.PolicyAt(path)
		space = v.Space(path, policy.Redundancy().Replication())
		return err
	})
	if err != nil {
		return err
	}
	reply.Space = &space
	if c.By.Key == dfs.Anonymous {
		return nil // an anonymous caller learns nothing about the capacity of the cluster
	}
	described := n.DescribeNodes()
	reply.FreeSpace.ClusterBytes = described.UsableSpace()
	fits := reply.FreeSpace.ClusterBytes
	if l := n.Leading(); l != nil {
		nodes := make([]capacity.Node, len(described.Nodes))
		for i, d := range described.Nodes {
			nodes[i] = capacity.Node{ID: string(d.ID), Rack: d.Rack, State: d.State, Reason: d.Reason, Writable: d.Writable, Free: d.Free - d.SharedFree}
		}
		fits, _ = l.Fits(nodes, policy)
		reply.FreeSpace.Full = l.Flights.Full(n.durable(policy.Redundancy().Replication(), nil))
	}
	reply.Space.Free = min(reply.Space.Free, fits)
	return nil
}
