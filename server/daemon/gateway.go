package daemon

import (
	"context"
	"os"
	"runtime/debug"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/server/roles"
)

// What a gateway needs besides the buffers of its transfers, in bytes. Beyond that, the garbage
// collector works harder.
const (
	gatewayMemory  = 8 << 20
	transferMemory = 64 << 10 // the connection and the goroutines of each
)

// Gateway runs a gateway until ctx ends. Its settings must have passed Connect.
func (c *Console) Gateway(ctx context.Context, g *roles.Gateway) error {
	if err := KeepPrivate(ctx, true); err != nil { // it sees the keys of users
		return err
	}
	if err := c.OpenLogs(); err != nil {
		return err
	}
	logger := c.Loader().GatewayLogger(g)
	g.Protocols.Gateway.Logger, g.Protocols.Gateway.Client.Logger = logger, logger.Named("client")
	defer HeedSignals(ctx, logger, nil, nil)()
	memory := admission.DefaultMemory()
	g.Protocols.Gateway.Memory = memory
	if ownsProcess(ctx) && os.Getenv("GOMEMLIMIT") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(gatewayMemory + memory.AllTransfers() + int64(memory.TransferCount())*transferMemory))
	}
	return Serve(ctx, &g.Protocols, logger)
}
