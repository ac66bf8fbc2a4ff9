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
		Short: "Make directories",
		Long:  "Make directories. With -p, missing parents are made as well, and a directory that exists is fine.",
		Example: `  dfs mkdir /backup
  dfs mkdir -p /backup/2026/11`,
		Args: cobra.MinimumNArgs(1),
	}
	command.Flags().BoolVarP(&parents, "parents", "p", false, "make missing parents; a directory that exists is fine")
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

// printPath answers for a mutation, which says nothing to people.
func printPath(r *verb.Run, path dfs.Path) error {
	if !r.JSON {
		return nil
	}
	return r.PrintJSON(map[string]string{"path": path.String()})
}
