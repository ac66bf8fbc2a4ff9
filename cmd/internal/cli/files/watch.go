package files

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
)

func watchCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "watch [PATH]",
		Short: "Print changes as they happen",
		Long: `Print the changes at and below PATH as they happen, each once and in order, also when
the leader changes. A line has the index of the event, its type (create, modify, rename,
delete, mkdir, attributes) and its path. --since goes on behind an index, as long as
that is among the last 65,536 events of the cluster.`,
		Example: `  dfs watch /inbox
  dfs watch --json --since 1041 /inbox`,
		Args: cobra.MaximumNArgs(1),
	}
	since := command.Flags().Uint64("since", 0, "go on behind the event with this `INDEX` (default: from now on)")
	count := command.Flags().Uint64("count", 0, "end after so many events (default: at Ctrl-C)")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		path, err := arguments.RemotePath(orRoot(args)[0])
		if err != nil {
			return err
		}
		real, err := c.RealPath(ctx, path.String())
		if err == nil && !command.Flags().Changed("since") {
			*since, err = c.LastEvent(ctx, real)
		}
		if err != nil {
			return err
		}
		seen := uint64(0)
		for e, err := range c.Watch(ctx, real, *since) {
			if err == nil {
				err = r.Show(e, "%d %s %s", e.Index, e.Type, strings.TrimSuffix(display.Quoted(e.Path)+" -> "+display.Quoted(e.To), " -> "))
			}
			if seen++; err != nil || seen == *count {
				return untilInterrupted(ctx, err)
			}
		}
		return nil
	})
	return command
}

// untilInterrupted is for verbs whose usual end is Ctrl-C.
func untilInterrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
