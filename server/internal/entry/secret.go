package entry

import (
	"context"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

type (
	// SecretReport is what a server says of its secret file.
	SecretReport = protocol.SyncSecretRequest
	// SecretReply is what the leader says that the file should have.
	SecretReply = protocol.SyncSecretReply
)

// SyncSecret tells the leader which secrets a server holds, and returns which it should hold.
func SyncSecret(ctx context.Context, c *client.Client, report SecretReport) (reply SecretReply, err error) {
	err = clientcore.Of(c).Call(ctx, protocol.SyncSecretFile, leader.Request{Body: report, Out: &reply})
	return reply, err
}
