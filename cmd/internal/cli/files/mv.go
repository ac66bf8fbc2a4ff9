package files

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func mvCommand(r *verb.Run) *cobra.Command {
	var how client.Placing
	var dry bool
	command := &cobra.Command{
		Use:   "mv SRC... DST",
		Short: "Rename or move files and directories",
		Long: `Rename or move files and directories. DST is the new path, or a directory to move
into: one that exists, or a path that ends in "/". With -f, a file replaces a file
and a directory an empty one, in one step and for good.`,
		Example: `  dfs mv /a.txt /b.txt
  dfs mv -f /site/index.new /site/index.html
  dfs mv '/inbox/*.pdf' /archive/`,
		Args: cobra.MinimumNArgs(2),
	}
	command.Flags().BoolVarP(&how.Replace, "force", "f", false, "replace what exists")
	command.Flags().BoolVar(&how.Replace, "overwrite", false, "the same as --force")
	dryRunFlag(command, &dry)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachPair(ctx, r, c, args, func(from, to dfs.Path, _ operands) error {
			if dry {
				return pretend(ctx, r, c, step{Action: "move", Path: from.String(), To: to.String()})
			}
			if err := hintForce(to, c.RenameWith(ctx, from.String(), to.String(), how)); err != nil {
				return err
			}
			return printPath(r, to)
		})
	})
	return command
}

// pretend prints a step of a dry run, if there is something to take it with.
func pretend(ctx context.Context, r *verb.Run, c *client.Client, s step) error {
	if _, err := c.Lstat(ctx, s.Path); err != nil {
		return err
	}
	return showStep(r, s)
}
