package gateway

import (
	"context"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// EncryptionRequired tells whether the cluster is known to require encryption at rest. The gateway
// learns that within quorumInterval. If askLeader is set, it asks the leader before it returns false.
// Errors: those of any call.
func (g *Gateway) EncryptionRequired(ctx context.Context, askLeader bool) (bool, error) {
	if g.encryptionRequired.Load() || !askLeader {
		return g.encryptionRequired.Load(), nil
	}
	// Any NameNode responds to Leader, and a follower may lag. So first call Whoami, a linearizable read: it
	// finds the leader, to which the client then sends its next call.
	operator := admin.New(g.Own.Client)
	if _, err := operator.Whoami(ctx, admin.Current); err != nil {
		return false, err
	}
	group, err := operator.Leader(ctx)
	if err != nil {
		return false, err
	}
	g.recordEncryption(group)
	if !group.EncryptionRequired && !group.Leads() {
		return false, dfs.Errorf(dfs.Unavailable, "the leader is changing; try again")
	}
	return group.EncryptionRequired, nil
}

// recordEncryption remembers that the cluster requires encryption. It never clears the flag, because the
// requirement cannot be undone.
func (g *Gateway) recordEncryption(group admin.Group) {
	if group.EncryptionRequired {
		g.encryptionRequired.Store(true)
	}
}
