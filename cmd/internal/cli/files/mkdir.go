package files

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func mkdirCommand(r *subcommand.Run) *cobra.Command {
	var parents bool
	command := &cobra.Command{
		Use:   "mkdir PATH...",
		Short: "Create directories",
		Long:  "Create directories. With -p, also create missing parents, and accept a directory that exists.",
		Example: `  dfs mkdir /backup
  dfs mkdir -p /backup/2026/11`,
		Args: cobra.MinimumNArgs(1),
	}
	command.Flags().BoolVarP(&parents, "parents", "p", false, "create missing parents; no error if the directory exists")
	ifNotExists := subcommand.IfNotExists(command, "the directory")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return subcommand.Each(ctx, r, args, func(arg string) error {
			path, err := arguments.RemotePath(arg)
			if err != nil {
				return err
			}
			changed, err := makeDirectory(ctx, r, c, path.String(), parents, *ifNotExists)
			if err != nil {
				return err
			}
			return printChanged(r, path, changed)
		})
	})
	return command
}

func makeDirectory(ctx context.Context, r *subcommand.Run, c *client.Client, path string, parents, ifNotExists bool) (changed bool, _ error) {
	if parents {
		inode := func() (any, error) {
			entry, err := c.Stat(ctx, path)
			return entry.Inode, err
		}
		return r.Changes(inode, func() error { return c.MkdirAll(ctx, path) })
	}
	err := c.Mkdir(ctx, path)
	existsAlready := ifNotExists && errors.Is(err, client.ErrExists)
	if !existsAlready {
		return true, err
	}
	entry, err := c.Stat(ctx, path)
	if err == nil && !entry.IsDir() {
		return false, dfs.Errorf(dfs.Exists, "%s exists, but it is a %s", path, entry.Type)
	}
	return false, err
}

// printPath prints the path that a subcommand has changed, as JSON. Without --json it prints nothing.
func printPath(r *subcommand.Run, path dfs.Path) error {
	if !r.JSON {
		return nil
	}
	return r.PrintJSON(map[string]string{"path": path.String()})
}
