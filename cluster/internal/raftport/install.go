package raftport

import (
	"io"

	"github.com/hashicorp/raft"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// install receives the snapshot that q announces, lets raft install it, and sends the response. The caller
// closes the connection afterwards.
func (c *session) install(q *raft.InstallSnapshotRequest) error {
	snapshot, err := c.incoming.Begin(c.from.id, q.Term, q.Size, c.conn)
	if err != nil {
		return c.refuseSnapshot(err)
	}
	defer snapshot.End()
	if err := snapshot.Receive(c.r); err != nil {
		if dfs.CodeOf(err) == dfs.NoSpace {
			return c.refuseSnapshot(err)
		}
		c.logger.Warn("a snapshot transfer did not complete", "node", c.from.id, "error", err)
		return err
	}
	if err := snapshot.Verify(); err != nil {
		return c.refuseSnapshot(dfs.Errorf(dfs.Corrupt, "the snapshot cannot be used: %w", err))
	}
	response, err := c.callRaft(raft.RPC{Command: q, Reader: io.LimitReader(snapshot, q.Size)})
	if err != nil {
		return err
	}
	return c.respond(response)
}

func (c *session) refuseSnapshot(reason error) error {
	c.logger.Warn("refused a snapshot of another NameNode", "node", c.from.id, "error", reason)
	return c.respond(raft.RPCResponse{Error: reason})
}
