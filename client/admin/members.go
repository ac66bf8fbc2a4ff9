package admin

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// Leader returns what the first NameNode that answers knows of the group.
func (c *Client) Leader(ctx context.Context) (Group, error) {
	ctx, cancel := context.WithTimeout(ctx, c.session.Timeout)
	defer cancel()
	reply, err := c.session.NameNodes.Leader(ctx)
	return groupOf(reply), c.session.Result(err)
}

func groupOf(reply protocol.LeaderReply) Group {
	group := Group{
		ClusterID: string(reply.ClusterID), Generation: reply.Generation, Term: reply.Term,
		NodeID: string(reply.NodeID), AppliedIndex: reply.AppliedIndex, EncryptionRequired: reply.EncryptionRequired,
	}
	if reply.Leader != nil {
		group.Leader = &Address{ID: string(reply.Leader.ID), URL: reply.Leader.URL}
	}
	for _, m := range reply.Members {
		group.Members = append(group.Members, Member{
			ID: string(m.ID), URL: m.URL, RaftAddr: m.RaftAddr, Role: m.Role, Incarnation: m.Incarnation, Version: m.Version, Problem: m.Problem,
		})
	}
	return group
}

// Join lets a waiting NameNode into the group, first as a non-voter. For a server that is being kept out of the group,
// only member.ID is needed: that server sets its old meta-dir aside, and becomes a spare that can be given a vote.
func (c *Client) Join(ctx context.Context, member Address) error {
	return c.call(ctx, protocol.JoinCluster, leader.Request{
		Body: protocol.JoinRequest{ID: dfs.NodeID(member.ID), RaftAddr: member.RaftAddr, URL: member.URL},
	})
}

// Readdress tells the group the new address of a NameNode or DataNode. It is refused unless the daemon responds there.
func (c *Client) Readdress(ctx context.Context, where Address) error {
	return c.call(ctx, protocol.Readdress, leader.Request{
		Body: protocol.ReaddressRequest{ID: dfs.NodeID(where.ID), RaftAddr: where.RaftAddr, URL: where.URL},
	})
}

// RemoveMember takes a NameNode out of the group. A leader hands leadership over first. If the other voters could not
// go on without the member, the call waits for them up to the client's timeout, and then fails with client.ErrConflict.
func (c *Client) RemoveMember(ctx context.Context, id string) error {
	return c.session.Result(c.session.RemoveMember(ctx, protocol.MemberRequest{ID: dfs.NodeID(id)}))
}

// Transfer makes the leader hand leadership over to id, or to whom it chooses
// when id is empty.
func (c *Client) Transfer(ctx context.Context, id string) error {
	return c.call(ctx, protocol.TransferLead, leader.Request{Body: protocol.MemberRequest{ID: dfs.NodeID(id)}})
}

// Snapshot makes the NameNode at baseURL take a snapshot once it has applied the
// log up to atLeast, and returns the log index that its newest snapshot covers.
func (c *Client) Snapshot(ctx context.Context, baseURL string, atLeast uint64) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, c.session.Timeout)
	defer cancel()
	var reply protocol.SnapshotReply
	err := c.session.NameNodes.DoAt(ctx, baseURL, protocol.TakeSnapshot, leader.Request{Body: protocol.SnapshotRequest{AtLeast: atLeast}, Out: &reply})
	return reply.Index, c.session.Result(err)
}
