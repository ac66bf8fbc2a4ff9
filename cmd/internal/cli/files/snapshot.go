package files

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func snapshotCommand(r *verb.Run) *cobra.Command {
	return verb.Family("snapshot", "Keep a directory as it is, and come back to it", snapshotCreateCommand(r), snapshotLsCommand(r), snapshotDiffCommand(r), snapshotRestoreCommand(r), snapshotRmCommand(r))
}

// snapshotPaths reads DIR NAME..., and returns where each of those snapshots is.
func snapshotPaths(args []string) (paths []string, err error) {
	dir, err := arguments.RemotePath(args[0])
	for _, name := range args[1:] {
		if bad := dfs.CheckName(name); bad != nil {
			return nil, arguments.Errorf("%q cannot name a snapshot, which is called like a file, without a slash: %s", name, bad)
		}
		paths = append(paths, client.SnapshotPath(dir.String(), name))
	}
	return paths, err
}

func snapshotCreateCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "create DIR NAME",
		Short: "Take a snapshot",
		Long: `Take a snapshot of a directory, at once and whatever its size. It is read under
DIR/.snapshot/NAME, and takes room only for what changes afterwards.`,
		Example: `  dfs snapshot create /docs monday
  dfs cat /docs/.snapshot/monday/plan.txt`,
		Args: cobra.ExactArgs(2),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if _, err := snapshotPaths(args); err != nil {
			return err
		}
		return eachChange(ctx, r, c, args[:1], func(dir string) error { return c.TakeSnapshot(ctx, dir, args[1]) })
	})
	return command
}

func snapshotLsCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "ls DIR",
		Short:   "List the snapshots of a directory, the oldest first",
		Example: `  dfs snapshot ls /docs`,
		Args:    cobra.ExactArgs(1),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		path, err := arguments.RemotePath(args[0])
		if err != nil {
			return err
		}
		all, err := collect(c.List(ctx, client.SnapshotPath(path.String(), "")))
		if err != nil {
			return err
		}
		if slices.SortStableFunc(all, func(a, b client.Entry) int { return a.MTime.Compare(b.MTime) }); r.JSON {
			return r.PrintJSON(map[string]any{"snapshots": all})
		}
		t := display.NewTable(r.Stdout)
		for _, s := range all {
			t.Row(display.Quoted(s.Name), display.Time(s.MTime))
		}
		return t.Flush()
	})
	return command
}

func snapshotDiffCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "diff DIR NAME [NAME]",
		Short: "Print what has changed since a snapshot, or between two",
		Example: `  dfs snapshot diff /docs monday
  dfs snapshot diff /docs monday tuesday`,
		Args: cobra.RangeArgs(2, 3),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		paths, err := snapshotPaths(args)
		if err != nil {
			return err
		}
		for d, err := range c.Diff(ctx, paths[0], append(paths, args[0])[1]) {
			if err != nil {
				return err
			}
			if err := r.Show(d, "%-10s %s", d.Type, display.Quoted(d.Key)); err != nil {
				return err
			}
		}
		return nil
	})
	return command
}

func snapshotRestoreCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "restore DIR NAME",
		Short: "Make a directory what it was, or get that at another path",
		Long: `Make DIR what it was in a snapshot, difference by difference. What was made or changed since
goes into the trash. With --to, DIR stays, and all of the snapshot appears at once at a new path.`,
		Example: `  dfs snapshot restore /docs monday
  dfs snapshot restore /docs monday --to /docs-monday`,
		Args: cobra.ExactArgs(2),
	}
	to := command.Flags().String("to", "", "a `PATH` that is free")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		paths, err := snapshotPaths(args)
		if err != nil {
			return err
		}
		if command.Flags().Changed("to") {
			return restoreTo(r, *to, func(to string) error { return c.CopyAll(ctx, paths[0], to, client.Placing{}) })
		}
		return eachChange(ctx, r, c, args[:1], func(dir string) error { return c.RestoreSnapshot(ctx, dir, args[1]) })
	})
	return command
}

func snapshotRmCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "rm DIR NAME",
		Aliases: []string{"delete"},
		Short:   "Delete a snapshot for good",
		Example: `  dfs snapshot rm /docs monday`,
		Args:    cobra.ExactArgs(2),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachChange(ctx, r, c, args[:1], func(dir string) error { return c.DeleteSnapshot(ctx, dir, args[1]) })
	})
	return command
}
