package cli

import (
	"io"

	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/gateway"
	"github.com/dfs-go/dfs-go/server"
	"github.com/dfs-go/dfs-go/server/roles"
)

// gatewayClientFlags implements daemon.Console.ClientFlags: it adds the client flags to a gateway's flag set.
// Their values go into a new app, not into that of the running command.
func gatewayClientFlags(set *pflag.FlagSet) roles.Connect {
	a := &app{Run: &subcommand.Run{Name: "dfs", Stdout: io.Discard, Stderr: io.Discard}}
	a.AddFlags(set)
	return a.connectGateway
}

// connectGateway fills in config.Client, so that a gateway finds its cluster and its credential as every subcommand
// does. It makes a client only to obtain and validate that configuration.
func (a *app) connectGateway(set *pflag.FlagSet, config *gateway.Config) error {
	if !set.Changed("timeout") {
		a.Timeout = server.GatewayTimeout
	}
	c, err := a.Client(func(found *client.Config) { config.Client = *found })
	if err == nil {
		c.Close()
	}
	return err
}
