package operator

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
)

func adminReleaseGarbage(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:   "release-garbage",
		Short: "Free the space of deleted files now",
		Long: `Free the space of deleted and replaced files now. Chunks that the newest namespace
backup, any of the last day, or a download may need are held back while there is space.
'dfs df' shows how much that is. All undo snapshots are deleted too.

Downloads of those files then fail. Earlier backups no longer bring them back, and
'dfs status' says so until there is a new one. The space returns after reclaim-grace.
If the leader changes before that, run the command again.`,
		Example: "  dfs admin release-garbage",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			bytes, err := c.ReleaseGarbage(ctx)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string]int64{"bytes": bytes})
			}
			return run.Say("%s are released; earlier namespace backups may lack chunks now, so take a new one with `dfs admin backup FILE`", health.Size(bytes))
		}),
	}
}
