package daemon

import (
	"context"
	"os"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/internal/admission"
	"github.com/dfs-go/dfs-go/server/roles"
)

// What a gateway needs besides the buffers of its transfers, in bytes. Beyond that, the garbage
// collector works harder.
const (
	gatewayMemory  = 8 << 20
	transferMemory = 64 << 10 // the connection and the goroutines of each
)

// Gateway is the command that serves other protocols, with a command below it for each.
func (c *Console) Gateway(connect roles.Connect) *cobra.Command {
	return roles.GatewayCommand(connect, c.serveGateway)
}

func (c *Console) serveGateway(ctx context.Context, g *roles.Gateway) error {
	if err := KeepPrivate(ctx, true); err != nil { // it sees the keys of users
		return err
	}
	if err := c.OpenLogs(); err != nil {
		return err
	}
	logger := c.Loader().GatewayLogger(g)
	g.Faces.Gate.Logger, g.Faces.Gate.Client.Logger = logger, logger.Named("client")
	defer HeedSignals(ctx, logger, nil, nil)()
	memory := admission.DefaultMemory()
	g.Faces.Gate.Memory = memory
	if ownsProcess(ctx) && os.Getenv("GOMEMLIMIT") == "" {
		defer debug.SetMemoryLimit(debug.SetMemoryLimit(gatewayMemory + memory.AllTransfers() + int64(memory.TransferCount())*transferMemory))
	}
	return Serve(ctx, &g.Faces, logger)
}
