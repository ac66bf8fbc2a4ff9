package daemon

import (
	"context"
	"errors"
	"flag"

	"github.com/dfs-go/dfs-go/datanode"
	"github.com/dfs-go/dfs-go/server/machine"
	"github.com/dfs-go/dfs-go/server/roles"
)

// DataNode runs a DataNode until ctx ends or it cannot go on: args are those behind `dfs
// datanode`.
func (c *Console) DataNode(ctx context.Context, args []string) error {
	if err := c.OpenLogs(); err != nil {
		return err
	}
	config, flags, err := c.Loader().LoadDataNode(roles.Source{Args: args}, datanode.Config{})
	if errors.Is(err, flag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	machine.FromContext(ctx).PlaceDataNode(&config)
	config.DroppedLogLines, config.RecentLog = c.DroppedLines, c.RecentLines
	d, err := datanode.New(config)
	if err != nil {
		return flags.Locate(err)
	}
	LimitMemory(ctx, config.Memory)
	hasSecrets := config.SecretFile != "" || config.Keyring.Master() != nil
	if err := KeepPrivate(ctx, hasSecrets); err != nil {
		return err
	}
	stopSignals := HeedSignals(ctx, config.Logger, nil, config.Keyring)
	defer stopSignals()
	return Serve(ctx, d, config.Logger)
}
