package files

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func mvCommand(r *subcommand.Run) *cobra.Command {
	var how client.Placing
	var dry bool
	command := &cobra.Command{
		Use:   "mv SRC... DST",
		Short: "Rename or move files and directories",
		Long: `Rename or move files and directories. DST is the new path, or an existing directory to
move into. With -f, a file replaces a file, and a directory an empty directory. That is
atomic, and what is replaced does not go to the trash.`,
		Example: `  dfs mv /a.txt /b.txt
  dfs mv -f /site/index.new /site/index.html
  dfs mv '/inbox/*.pdf' /archive/`,
		Args: cobra.MinimumNArgs(2),
	}
	command.Flags().BoolVarP(&how.Replace, "force", "f", false, "replace an existing target")
	command.Flags().BoolVar(&how.Replace, "overwrite", false, "the same as --force")
	dryRunFlag(command, &dry)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		rename := func(from, to dfs.Path) error { return c.RenameWith(ctx, from.String(), to.String(), how) }
		if dry {
			p := c.Preflight(ctx)
			rename = func(from, to dfs.Path) error { return p.Rename(from.String(), to.String(), how.Replace) }
		}
		return eachPair(ctx, &bulk{r: r, c: c, dry: dry}, args, func(r *subcommand.Run, from, to dfs.Path, o operands) error {
			if from.IsRoot() || strings.HasSuffix(o.source, "/.") {
				return arguments.Errorf("%s cannot be moved; name a directory without \"/.\", or its contents with a pattern like 'DIR/*'", o.source)
			}
			if err := refuseSlashOnLink(ctx, c, o.source, from); err != nil {
				return err
			}
			if err := hintForce(to, rename(from, to)); err != nil {
				return err
			}
			if dry {
				return showStep(r, step{Action: "move", Path: from.String(), To: to.String()})
			}
			return printPath(r, to)
		})
	})
	return command
}
