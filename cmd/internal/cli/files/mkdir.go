package files

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func mkdirCommand(r *verb.Run) *cobra.Command {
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
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		mkdir := c.Mkdir
		if parents {
			mkdir = c.MkdirAll
		}
		return verb.Each(ctx, r, args, func(arg string) error {
			path, err := arguments.RemotePath(arg)
			if err != nil {
				return err
			}
			if err := mkdir(ctx, path.String()); err != nil {
				return err
			}
			return printPath(r, path)
		})
	})
	return command
}

// printPath reports a change, which prints nothing without --json.
func printPath(r *verb.Run, path dfs.Path) error {
	if !r.JSON {
		return nil
	}
	return r.PrintJSON(map[string]string{"path": path.String()})
}
