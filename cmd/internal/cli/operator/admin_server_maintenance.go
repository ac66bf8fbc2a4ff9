package operator

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// maintenanceRow is the maintenance of a server, as JSON.
type maintenanceRow struct {
	Name  string    `json:"name"`
	Until time.Time `json:"until,omitzero"`
}

func serverMaintenance(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "maintenance NAME",
		Short: "Postpone repair while a server is down for maintenance",
		Long: `Postpone repair while a server is down for maintenance: its chunks are not re-replicated,
except those that would not survive the loss of another server.

The server works as usual while it runs. The maintenance lasts through its restarts,
until the time is over or --end is given. To change the time, run the command again.

A graceful stop postpones repair by itself, for 10 minutes or until the server is
back. --end ends that too. 'dfs admin reboot-check NAME' tells whether the
server may be stopped at all.`,
		Example: "  dfs admin server maintenance host2 --for 3h\n  dfs admin server maintenance host2 --end",
		Args:    cobra.ExactArgs(1),
	}
	period := command.Flags().Duration("for", time.Hour, "how long repair waits, from now; up to 7d")
	end := command.Flags().Bool("end", false, "end the maintenance")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		name, err := arguments.Named("NAME", dfs.ParseNodeID, args[0])
		if err != nil {
			return err
		}
		row := maintenanceRow{Name: string(name)}
		changed := true // without --end, the command always sets a new end time
		switch {
		case *end && command.Flags().Changed("for"):
			return arguments.Errorf("--for and --end cannot be given together")
		case *period < time.Second || *period > dfs.MaxMaintenance:
			return arguments.Errorf("--for is %s and must be from 1s to 7d", *period)
		case *end:
			until := dataNodeState(ctx, c, row.Name, func(n health.DataNode) any { return n.MaintenanceUntil })
			changed, err = run.Changes(until, func() error { return c.EndMaintenance(ctx, row.Name) })
		default:
			row.Until, err = c.StartMaintenance(ctx, row.Name, *period)
		}
		switch {
		case err != nil:
			return err
		case run.JSON:
			return run.PrintJSON(subcommand.WithChanged(row, changed))
		case *end:
			return run.Say("%s is not in maintenance; repair does not wait for it", name)
		}
		return run.Say("%s is in maintenance until %s; while it is down, only chunks with no margin left are repaired", name, display.Time(row.Until))
	})
	return command
}
