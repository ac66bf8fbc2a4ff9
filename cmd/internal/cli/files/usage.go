package files

import (
	"context"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/inquiry"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// sizeFlag adds -h, and returns what writes a size by it.
func sizeFlag(command *cobra.Command) func(int64) string {
	command.Flags().Bool("help", false, "help for "+command.Name()) // without its -h
	human := command.Flags().BoolP("human-readable", "h", false, "sizes like 4.0 MiB")
	return func(bytes int64) string {
		if *human {
			return display.Size(bytes)
		}
		return strconv.FormatInt(bytes, 10)
	}
}

func duCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "du [PATH...]",
		Aliases: []string{"count"},
		Short:   "Tell how much lies in directories",
		Long: `Print bytes, bytes with all replicas, files and the path: of each thing in a directory,
and last of all of it. That takes no longer for a large one. Copies count in full; the
trash, and what only snapshots hold, do not count.`,
		Example: `  dfs du -h /home
  dfs du -s --json /home/alice`,
	}
	size := sizeFlag(command)
	summary := command.Flags().BoolP("summarize", "s", false, "only the total")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		line := func(u client.Usage) error {
			return r.Show(u, "%s\t%s\t%d\t%s", size(u.Bytes), size(u.Raw), u.Files, display.Quoted(u.Path))
		}
		return eachPath(ctx, r, c, orRoot(args), func(path dfs.Path) error {
			top, err := c.Stat(ctx, path.String())
			if err != nil {
				return err
			}
			return usages(ctx, c, top, !*summary, line)
		})
	})
	return command
}

// usages tells that of an entry, and with parts first that of each thing in it.
func usages(ctx context.Context, c *client.Client, e client.Entry, parts bool, tell func(client.Usage) error) error {
	if !e.IsDir() {
		return tell(client.Usage{Path: e.Path, Amount: client.Amount{Bytes: e.Size, Raw: e.Size * int64(e.Replication), Files: 1}})
	}
	if parts {
		for part, err := range c.List(ctx, e.Path) {
			if err != nil {
				return err
			}
			if err := unlessMissing(usages(ctx, c, part, false, tell)); err != nil {
				return err
			}
		}
	}
	usage, err := c.Usage(ctx, e.Path)
	if err != nil {
		return err
	}
	return tell(usage)
}

func dfCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "df",
		Short: "Tell how much room the cluster has",
		Long: `Tell how much room the DataNodes have together. USABLE is how many bytes of files still
fit, with as many COPIES as the stored files have on average. FULLNESS is near_full
from 85 %, and full when no chunk of 4 MiB fits. PER DAY is how the used bytes have
grown over the last week, and FULL when they reach the limit at that pace.
It needs the grant metrics; 'dfs quota show' needs none.`,
		Example: `  dfs df -h`,
		Args:    cobra.NoArgs,
	}
	size := sizeFlag(command)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, _ []string) error {
		status, err := inquiry.SettledStatus(ctx, admin.New(c))
		if err != nil {
			return err
		}
		if status.Leader == "" {
			r.Notice("nobody leads, so this is what " + status.AnsweredBy + " knows, and may be old")
		}
		space := &status.Capacity
		if r.JSON {
			return r.PrintJSON(struct {
				Size int64 `json:"capacity"`
				Used int64 `json:"used"`
				Free int64 `json:"free"`
				*health.Capacity
				Totals health.Totals `json:"totals"`
			}{space.Raw, space.RawUsed, space.RawFree, space, status.Totals})
		}
		full := ""
		if !space.FullAt.IsZero() {
			full = space.FullAt.Local().Format(time.DateOnly)
		}
		t := display.NewTable(r.Stdout)
		t.Row("SIZE", "USED", "FREE", "USABLE", "COPIES", "FULLNESS", "PER DAY", "FULL")
		t.Row(size(space.Raw), size(space.RawUsed), size(space.RawFree), size(space.UsableFree), space.Replication, space.Fullness, size(space.RawPerDay), full)
		return t.Flush()
	})
	return command
}
