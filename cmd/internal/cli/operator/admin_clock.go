package operator

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
)

func adminAcceptClock(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "accept-clock",
		Short: "Make the leader's clock the cluster's time",
		Long: `Make the leader's clock the cluster's time, when 'dfs status' says that they differ.
Check first that the clock is right. With several NameNodes, a majority must confirm it.

A step forward lets lifecycle rules and retentions expire by the new time. A step back
shortens no retention. Either way, the trash is kept for another full period.`,
		Example: "  dfs admin accept-clock",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			now, moved, err := c.AcceptClock(ctx)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string]any{"time": now, "moved_seconds": moved.Seconds()})
			}
			change := "it was right already"
			if moved > 0 {
				change = "it was moved forward by " + health.Span(moved.Seconds())
			} else if moved < 0 {
				change = "it was moved back by " + health.Span(-moved.Seconds())
			}
			return run.Say("the cluster's time is %s; %s", now.Format(time.RFC3339), change)
		}),
	}
}
