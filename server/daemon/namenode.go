package daemon

import (
	"context"
	"errors"
	"flag"

	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/server/machine"
	"github.com/dfs-go/dfs-go/server/roles"
)

// NameNode is `dfs namenode` with args. It runs a NameNode until ctx ends or the NameNode cannot go on. With the
// subcommand restore or recover, it rebuilds a meta-dir instead.
func (c *Console) NameNode(ctx context.Context, args []string) error {
	if len(args) > 0 {
		switch args[0] {
		case "restore":
			return c.restoreNameNode(ctx, args[1:])
		case "recover":
			return c.recoverNameNode(ctx, args[1:])
		case "--help", "help":
			args = []string{"-help"}
		}
	}
	if err := c.OpenLogs(); err != nil {
		return err
	}
	config, flags, err := c.Loader().LoadNameNode(roles.Source{Args: args}, namenode.Config{})
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	machine.FromContext(ctx).PlaceNameNode(&config)
	config.DroppedLogLines, config.RecentLog = c.DroppedLines, c.RecentLines
	roles.WithDashboard(&config, nil, roles.OwnGateway{})
	n, err := namenode.New(config)
	if err != nil {
		return flags.Locate(err)
	}
	LimitMemory(ctx, config.Memory)
	if err := KeepPrivate(ctx, config.SecretFile != "" || config.Keyring.Master() != nil); err != nil {
		return err
	}
	var reload func() error
	if config.SecretFile != "" {
		reload = n.ReloadSecrets
	}
	stopSignals := HeedSignals(ctx, config.Logger, reload, config.Keyring)
	defer stopSignals()
	err = Serve(ctx, n, config.Logger)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) { // it was stopped while it loaded
		return nil
	}
	return err
}
