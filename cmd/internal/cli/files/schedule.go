package files

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func snapshotScheduleCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "schedule DIR",
		Short: "Have the cluster take snapshots at intervals",
		Long: `Have the leader take a snapshot of DIR now and in each interval, named auto-TIME in UTC.
--keep and --keep-daily say how many of these stay; other snapshots are never deleted.
An interval that was missed during an outage is skipped.

Setting a schedule needs the grant own on a directory above DIR. So does deleting a
scheduled snapshot, or moving or deleting DIR.
Without flags, print the schedule.`,
		Example: `  dfs snapshot schedule /docs --every 1h --keep 24 --keep-daily 7
  dfs snapshot schedule /docs
  dfs snapshot schedule /docs --off`,
		Args: cobra.ExactArgs(1),
	}
	var schedule client.Schedule
	flags := command.Flags()
	every := flags.Duration("every", 0, "time between two snapshots, like 1h; at least 1s")
	flags.Int64Var(&schedule.Keep, "keep", 0, "keep the newest `N` snapshots")
	flags.Int64Var(&schedule.KeepDaily, "keep-daily", 0, "also keep the first snapshot of each of the last `N` days that have one")
	off := flags.Bool("off", false, "end the schedule; its snapshots stay")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		schedule.Seconds = int64(*every / time.Second)
		scheduleGiven := flags.Changed("every") || flags.Changed("keep") || flags.Changed("keep-daily")
		switch {
		case scheduleGiven && *off:
			return arguments.Errorf("--off cannot be combined with --every, --keep or --keep-daily")
		case !scheduleGiven && !*off:
			return eachPath(ctx, r, c, args, func(dir dfs.Path) error { return showSchedule(ctx, r, c, dir) })
		case *off: // schedule is zero, and setting it ends the current one
		case !flags.Changed("every") || !flags.Changed("keep"):
			return arguments.Errorf("a schedule needs --every and --keep, like --every 1h --keep 24")
		case *every%time.Second != 0:
			return arguments.Errorf("--every takes whole seconds, and at least 1s")
		default:
			if err := dfs.Schedule(schedule).Check(); err != nil {
				return arguments.Errorf("%s", err)
			}
		}
		current := func(dir string) (any, error) {
			settings, err := c.Settings(ctx, dir)
			return settings.Schedule, err
		}
		return eachSetting(ctx, r, c, args, current, func(dir string) error { return c.ScheduleSnapshots(ctx, dir, schedule) })
	})
	return command
}

func showSchedule(ctx context.Context, r *subcommand.Run, c *client.Client, dir dfs.Path) error {
	settings, err := c.Settings(ctx, dir.String())
	switch s := settings.Schedule; {
	case err != nil:
		return err
	case r.JSON:
		return r.PrintJSON(struct {
			Path dfs.Path `json:"path"`
			client.Schedule
		}{dir, s})
	case s.Seconds == 0:
		return r.Say("%s has no snapshot schedule", dir)
	default:
		return r.Say("%s: every %s, keep %d, keep daily %d", dir, time.Duration(s.Seconds)*time.Second, s.Keep, s.KeepDaily)
	}
}
