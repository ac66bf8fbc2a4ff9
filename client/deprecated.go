package client

import (
	"context"
	"os"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/client/internal/waiting"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file keeps what 0.1.0 exported, with its signatures. Package admin imports this one,
// so the methods make their requests themselves.

const memberTimeout = 3 * time.Second // of the request to one member

// Nodes returns the DataNodes.
//
// Deprecated: Use admin.Client.Nodes.
func (c *Client) Nodes(ctx context.Context) ([]protocol.NodeInfo, error) {
	var reply protocol.NodesReply
	err := c.session.Call(ctx, protocol.ListNodes, leader.Call{Out: &reply})
	return reply.Nodes, outcome(err)
}

// Fsck returns the state of the chunks of all files.
//
// Deprecated: Use admin.Client.Fsck.
func (c *Client) Fsck(ctx context.Context) (protocol.FsckReply, error) {
	var reply protocol.FsckReply
	err := c.session.Call(ctx, protocol.Fsck, leader.Call{Out: &reply})
	return reply, outcome(err)
}

// Drain starts to move all replicas off a DataNode, and returns its state.
//
// Deprecated: Use admin.Client.Drain.
func (c *Client) Drain(ctx context.Context, id dfs.NodeID) (protocol.NodeInfo, error) {
	var node protocol.NodeInfo
	err := c.session.Call(ctx, protocol.DrainNode, leader.Call{Body: protocol.DrainRequest{ID: id}, Out: &node})
	return node, outcome(err)
}

// Undrain puts a DataNode back into service.
//
// Deprecated: Use admin.Client.Undrain.
func (c *Client) Undrain(ctx context.Context, id dfs.NodeID) (protocol.NodeInfo, error) {
	var node protocol.NodeInfo
	err := c.session.Call(ctx, protocol.UndrainNode, leader.Call{Body: protocol.DrainRequest{ID: id}, Out: &node})
	return node, outcome(err)
}

// Leader returns what the first NameNode that responds knows of the Raft group.
//
// Deprecated: Use admin.Client.Leader.
func (c *Client) Leader(ctx context.Context) (protocol.LeaderReply, error) {
	ctx, cancel := context.WithTimeout(ctx, c.session.Timeout)
	defer cancel()
	reply, err := c.session.NameNodes.Leader(ctx)
	return reply, outcome(err)
}

// MemberView is a member of the Raft group, and its own view of the group.
//
// Deprecated: Use admin.Client.Members.
type MemberView struct {
	protocol.Member
	View protocol.LeaderReply // zero when Err is set
	Err  error                // why it could not be asked
}

// Members returns the Raft group as its leader knows it, or else as the first NameNode
// that responds does, and each member's own view.
//
// Deprecated: Use admin.Client.Members.
func (c *Client) Members(ctx context.Context) (protocol.LeaderReply, []MemberView, error) {
	group, err := c.Leader(ctx)
	if err != nil {
		return group, nil, err
	}
	views := make([]MemberView, len(group.Members))
	var asking sync.WaitGroup
	for i, member := range group.Members {
		asking.Go(func() { views[i] = c.viewOf(ctx, member) })
	}
	asking.Wait()
	for _, v := range views { // the leader is never behind
		if v.View.Leads() && v.View.Term >= group.Term {
			group = v.View
		}
	}
	return group, views, ctx.Err()
}

func (c *Client) viewOf(ctx context.Context, member protocol.Member) MemberView {
	ctx, cancel := context.WithTimeout(ctx, memberTimeout)
	defer cancel()
	var view protocol.LeaderReply
	err := c.session.NameNodes.DoAt(ctx, member.URL, protocol.GetLeader, leader.Call{Out: &view})
	if err == nil && view.NodeID != member.ID {
		err = dfs.Errorf(dfs.Conflict, "%s responds as %q", member.URL, view.NodeID)
	}
	if err != nil {
		return MemberView{Member: member, Err: outcome(err)}
	}
	return MemberView{Member: member, View: view}
}

// Join adds a waiting NameNode to the Raft group, first as a non-voter.
//
// Deprecated: Use admin.Client.Join.
func (c *Client) Join(ctx context.Context, member protocol.JoinRequest) error {
	return outcome(c.session.Call(ctx, protocol.JoinCluster, leader.Call{Body: member}))
}

// RemoveMember removes a NameNode from the Raft group.
//
// Deprecated: Use admin.Client.RemoveMember.
func (c *Client) RemoveMember(ctx context.Context, id dfs.NodeID) error {
	return outcome(c.removeMember(ctx, protocol.MemberRequest{ID: id}))
}

// Transfer transfers leadership to id, or to a member of the leader's choice when id is empty.
//
// Deprecated: Use admin.Client.Transfer.
func (c *Client) Transfer(ctx context.Context, id dfs.NodeID) error {
	return outcome(c.session.Call(ctx, protocol.TransferLead, leader.Call{Body: protocol.MemberRequest{ID: id}}))
}

// Snapshot makes the NameNode at baseURL take a Raft snapshot once it has applied the log up
// to atLeast, and returns the log index that its newest snapshot covers.
//
// Deprecated: Use admin.Client.Snapshot.
func (c *Client) Snapshot(ctx context.Context, baseURL string, atLeast uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.session.Timeout)
	defer cancel()
	var reply protocol.SnapshotReply
	err := c.session.NameNodes.DoAt(ctx, baseURL, protocol.TakeSnapshot, leader.Call{Body: protocol.SnapshotRequest{AtLeast: atLeast}, Out: &reply})
	return reply.Index, outcome(err)
}

// OpenLocal is os.OpenFile for a file that exists, except that it returns when ctx ends:
// opening a named pipe blocks until its other end is opened.
//
// Deprecated: Use Client.OpenSource or Client.DownloadFile, which open the local file.
func OpenLocal(ctx context.Context, name string, flag int) (*os.File, error) {
	var f *os.File
	opened := make(chan error)
	go func() {
		var err error
		f, err = os.OpenFile(name, flag, 0)
		select {
		case opened <- err:
		case <-ctx.Done():
			if err == nil {
				_ = f.Close() // nobody has used it
			}
		}
	}()
	select {
	case err := <-opened:
		return f, err // as it is, for os.IsNotExist
	case <-ctx.Done():
		return nil, outcome(waiting.Interrupted(ctx, "the opening of "+name+" was interrupted"))
	}
}
