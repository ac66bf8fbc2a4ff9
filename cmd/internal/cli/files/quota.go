package files

import (
	"context"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func quotaCommand(r *subcommand.Run) *cobra.Command {
	return subcommand.Family("quota", "Limit the size of directories", quotaSetCommand(r), quotaShowCommand(r), quotaRmCommand(r))
}

func quotaSetCommand(r *subcommand.Run) *cobra.Command {
	var bytes, raw arguments.Size
	command := &cobra.Command{
		Use:   "set DIR",
		Short: "Set the quota of a directory",
		Long: `Set the quota of a directory. Limits that are not given stay, and 0 removes one. The trash
and snapshots do not count. This needs the own grant on a directory above DIR.`,
		Example: `  dfs quota set /home/alice --bytes 100GiB --files 1000000`,
		Args:    cobra.ExactArgs(1),
	}
	f := command.Flags()
	f.Var(&bytes, "bytes", "limit on the total size of the files")
	f.Var(&raw, "raw-bytes", "limit on the total size including replicas")
	var files count
	f.Var(&files, "files", "limit on the number of files and symbolic links")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if !f.Changed("bytes") && !f.Changed("raw-bytes") && !f.Changed("files") {
			return arguments.Errorf("give a limit: --bytes, --raw-bytes or --files")
		}
		return eachSetting(ctx, r, c, args, quotaOf(ctx, c), func(path string) error {
			u, err := usageBehind(ctx, c, path)
			if err != nil {
				return err
			}
			quota := u.Quota
			if f.Changed("bytes") {
				quota.Bytes = int64(bytes)
			}
			if f.Changed("raw-bytes") {
				quota.Raw = int64(raw)
			}
			if f.Changed("files") {
				quota.Files = int64(files)
			}
			return c.SetQuota(ctx, u.Path, quota)
		})
	})
	return command
}

// quotaOf returns a function that reads the quota of a path. eachSetting calls it before and after a change, to
// report whether anything has changed.
func quotaOf(ctx context.Context, c *client.Client) func(string) (any, error) {
	return func(path string) (any, error) {
		usage, err := usageBehind(ctx, c, path)
		return usage.Quota, err
	}
}

// usageBehind returns the usage of a path, or of its target if it is a symbolic link.
func usageBehind(ctx context.Context, c *client.Client, path string) (client.Usage, error) {
	entry, err := c.Stat(ctx, path)
	if err != nil {
		return client.Usage{}, err
	}
	return c.Usage(ctx, entry.Path)
}

func quotaShowCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "show DIR",
		Short:   "Show the usage and the quota of a directory",
		Example: `  dfs quota show /home/alice`,
		Args:    cobra.ExactArgs(1),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachPath(ctx, r, c, args, func(path dfs.Path) error {
			u, err := usageBehind(ctx, c, path.String())
			if err != nil {
				return err
			}
			if r.JSON {
				return r.PrintJSON(u)
			}
			t := display.NewTable(r.Stdout)
			t.Row(path, "USED", "IN TRASH", "QUOTA")
			row := func(name string, format func(int64) string, used, trash, quota int64) {
				bound := "none"
				if quota > 0 {
					bound = format(quota)
				}
				t.Row(name, format(used), format(trash), bound)
			}
			row("bytes", health.Size, u.Bytes, u.Trash.Bytes, u.Quota.Bytes)
			row("raw bytes", health.Size, u.Raw, u.Trash.Raw, u.Quota.Raw)
			row("files", func(n int64) string { return strconv.FormatInt(n, 10) }, u.Files, u.Trash.Files, u.Quota.Files)
			return t.Flush()
		})
	})
	return command
}

func quotaRmCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "rm DIR",
		Short:   "Remove the quota of a directory",
		Example: `  dfs quota rm /home/alice`,
		Args:    cobra.ExactArgs(1),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachSetting(ctx, r, c, args, quotaOf(ctx, c), func(path string) error { return c.SetQuota(ctx, path, client.Quota{}) })
	})
	return command
}
