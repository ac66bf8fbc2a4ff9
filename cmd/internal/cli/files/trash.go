package files

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func trashCommand(r *verb.Run) *cobra.Command {
	return verb.Family("trash", "See, restore and empty what rm has deleted", trashLsCommand(r), trashRestoreCommand(r), trashEmptyCommand(r))
}

func allFlag(command *cobra.Command) *bool {
	return command.Flags().Bool("all", false, "also what other keys have deleted; for admins")
}

// trashAt lists the trash at and below a path. It also returns the path as the trash has it:
// rmCommand has followed the links on the way.
func trashAt(ctx context.Context, c *client.Client, arg string, all bool) (items []client.Trashed, real string, err error) {
	named, err := arguments.RemotePath(arg)
	if err != nil {
		return nil, "", err
	}
	real = named.String()
	if dir, err := c.RealPath(ctx, named.Parent().String()); err == nil { // else the listing tells what is wrong
		real = path.Join(dir, named.Name())
	}
	items, err = collect(c.Trash(ctx, real, all))
	return items, real, err
}

func collect[T any](items iter.Seq2[T, error]) ([]T, error) {
	all := []T{}
	for item, err := range items {
		if err != nil {
			return nil, err
		}
		all = append(all, item)
	}
	return all, nil
}

func trashLsCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "ls [PATH]",
		Short:   "List what you have deleted at and below a path",
		Example: `  dfs trash ls`,
		Args:    cobra.MaximumNArgs(1),
	}
	all := allFlag(command)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		items, _, err := trashAt(ctx, c, orRoot(args)[0], *all)
		if err != nil {
			return err
		}
		if r.JSON {
			return r.PrintJSON(map[string]any{"items": items})
		}
		t := display.NewTable(r.Stdout)
		for i, item := range items {
			if i == 0 {
				t.Row("ID", "DELETED", "KEPT UNTIL", "SIZE", "FILES", "PATH")
			}
			t.Row(item.ID, display.Time(item.Deleted), cmp.Or(display.Time(item.Expires), "emptied (has snapshots)"), display.Size(item.Bytes), item.Files, display.Quoted(item.Path))
		}
		return t.Flush()
	})
	return command
}

func trashRestoreCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "restore PATH...",
		Short: "Bring back what was deleted",
		Long: `Bring back what was deleted at PATH: the last of it, unless --id names another. Nothing that
exists is replaced. What went with its directory comes back with that.`,
		Example: `  dfs trash restore /logs
  dfs trash restore /a.txt --to /a.old.txt`,
		Args: cobra.MinimumNArgs(1),
	}
	all := allFlag(command)
	to := command.Flags().String("to", "", "bring it to this `PATH`")
	id := command.Flags().String("id", "", "the `ID` from 'dfs trash ls'")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return verb.Each(ctx, r, args, func(arg string) error {
			items, real, err := trashAt(ctx, c, arg, *all)
			if err != nil {
				return err
			}
			for _, item := range slices.Backward(items) {
				if item.Path == real && cmp.Or(*id, item.ID) == item.ID {
					return restoreTo(r, cmp.Or(*to, item.Path), func(to string) error { return c.Restore(ctx, item.ID, to) })
				}
			}
			return dfs.Errorf(dfs.NotFound, "%s is not in your trash by itself; 'dfs trash ls' shows what is", arg)
		})
	})
	return command
}

func restoreTo(r *verb.Run, text string, restore func(to string) error) error {
	to, err := arguments.RemotePath(text)
	if err != nil {
		return err
	}
	if err = restore(to.String()); errors.Is(err, client.ErrExists) {
		return dfs.Errorf(dfs.Exists, "%s exists; move it away, or name another path with --to", to)
	}
	if err != nil {
		return err
	}
	return printPath(r, to)
}

func trashEmptyCommand(r *verb.Run) *cobra.Command {
	var dry bool
	command := &cobra.Command{
		Use:     "empty [PATH]",
		Aliases: []string{"expunge"},
		Short:   "Delete for good what you have deleted at and below a path",
		Example: `  dfs trash empty
  dfs trash empty --dry-run /logs`,
		Args: cobra.MaximumNArgs(1),
	}
	all := allFlag(command)
	dryRunFlag(command, &dry)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		items, _, err := trashAt(ctx, c, orRoot(args)[0], *all)
		if err != nil {
			return err
		}
		var ids []string
		for _, item := range items {
			if !dry {
				ids = append(ids, item.ID)
			} else if err := showStep(r, step{Action: "delete", Path: item.Path}); err != nil {
				return err
			}
		}
		if err := c.EmptyTrash(ctx, ids...); err != nil || !r.JSON {
			return err
		}
		return r.PrintLine(map[string]int{"deleted": len(ids)})
	})
	return command
}
