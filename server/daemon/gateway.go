package daemon

import (
	"context"
	"os"
	"runtime/debug"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/server/roles"
)

// What a gateway needs besides the buffers of its transfers, in bytes. Both count towards the soft memory limit of the
// garbage collector.
const (
	gatewayMemory  = 8 << 20
	transferMemory = 64 << 10 // for the connection and the goroutines of each transfer
)

// Gateway runs a gateway until ctx ends. Its settings must have passed Connect.
func (c *Console) Gateway(ctx context.Context, g *roles.Gateway) error {
	const hasSecrets = true // a gateway sees the keys of users
	if err := KeepPrivate(ctx, hasSecrets); err != nil {
		return err
	}
	if err := c.OpenLogs(); err != nil {
		return err
	}
	logger := c.Loader().GatewayLogger(g)
	g.Protocols.Gateway.Logger, g.Protocols.Gateway.Client.Logger = logger, logger.Named("client")
	stopSignals := HeedSignals(ctx, logger, nil, nil)
	defer stopSignals()
	memory := admission.DefaultMemory()
	g.Protocols.Gateway.Memory = memory
	if ownsProcess(ctx) && os.Getenv("GOMEMLIMIT") == "" {
		limit := gatewayMemory + memory.AllTransfers() + int64(memory.TransferCount())*transferMemory
		previous := debug.SetMemoryLimit(limit)
		defer debug.SetMemoryLimit(previous)
	}
	return Serve(ctx, &g.Protocols, logger)
}
