package probe

import (
	"context"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
)

// maxConcurrent bounds the probes that one daemon runs for others at a time.
const maxConcurrent = 16

// Desk serves requests to probe another daemon's address. Its reply says only whether the wanted daemon was reached,
// and nothing of what else responded, so that nobody can use it to scan a network.
type Desk struct {
	dialer  *Dialer
	cluster func() dfs.ClusterID
	// raft probes a Raft address. It is nil for a DataNode, which cannot do that.
	raft  func(ctx context.Context, addr string, want Want) Problem
	slots chan struct{}
}

// NewDesk makes the Desk of a daemon. cluster returns the ID of the daemon's cluster. raft probes a Raft address,
// and is nil for a DataNode.
func NewDesk(dialer *Dialer, cluster func() dfs.ClusterID, raft func(ctx context.Context, addr string, want Want) Problem) *Desk {
	return &Desk{dialer: dialer, cluster: cluster, raft: raft, slots: make(chan struct{}, maxConcurrent)}
}

// Reach probes the URL and the Raft address that the request names. Errors: dfs.Invalid for a malformed request,
// dfs.OverLimit when too many probes are running, dfs.Unavailable when the probed DataNode rejects this daemon's
// access token.
func (d *Desk) Reach(ctx context.Context, request protocol.ReachRequest) (protocol.ReachReply, error) {
	want := Want{ClusterID: d.cluster(), Role: request.Role, Instance: request.Instance, Nonce: request.Nonce}
	var err error
	if want.ID, err = dfs.ParseNodeID(string(request.ID)); err != nil {
		return protocol.ReachReply{}, err
	}
	switch {
	case request.Role != dfs.RoleNameNode && request.Role != dfs.RoleDataNode:
		return protocol.ReachReply{}, dfs.Errorf(dfs.Invalid, "%.40q is not a daemon role", request.Role)
	case request.URL == "" && request.RaftAddr == "":
		return protocol.ReachReply{}, dfs.Errorf(dfs.Invalid, "there is no address to probe")
	case request.RaftAddr != "" && d.raft == nil:
		return protocol.ReachReply{}, dfs.Errorf(dfs.Invalid, "a DataNode cannot probe a Raft address: ask a NameNode")
	}
	if request.URL != "" {
		if request.URL, err = dfs.ParseBaseURL(request.URL); err != nil {
			return protocol.ReachReply{}, err
		}
	}
	if request.RaftAddr != "" {
		if request.RaftAddr, err = dfs.ParseHostPort(request.RaftAddr); err != nil {
			return protocol.ReachReply{}, err
		}
	}
	select {
	case d.slots <- struct{}{}:
		defer func() { <-d.slots }()
	default:
		return protocol.ReachReply{}, dfs.Errorf(dfs.OverLimit, "%d addresses are already being probed; try again", maxConcurrent)
	}
	problem := Problem("")
	if request.URL != "" {
		var response Response
		if response, problem = d.dialer.Dial(ctx, request.URL, want); response.Refuses {
			// The fault may be this NameNode's: as a follower it learns of a DataNode's key, or of a new secret,
			// later than the leader that asks for the probe.
			return protocol.ReachReply{}, dfs.Errorf(dfs.Unavailable, "this NameNode may not know the key of %s yet; try again", want.ID)
		}
	}
	if problem == "" && request.RaftAddr != "" {
		problem = d.raft(ctx, request.RaftAddr, want)
	}
	return protocol.ReachReply{Reached: problem == "", Problem: string(problem)}, nil
}
