package files

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func treeCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "tree [PATH...]",
		Short:   "Print directories as a tree",
		Example: `  dfs tree -L 2 /projects`,
	}
	var depth count
	command.Flags().VarP(&depth, "level", "L", "descend at most `N` levels (default: all)")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if command.Flags().Changed("level") && depth == 0 {
			return arguments.Errorf("--level must be 1 or more; leave it out for all levels")
		}
		return eachPath(ctx, r, c, orRoot(args), func(path dfs.Path) error {
			top, err := statOrLink(ctx, c, path)
			if err != nil {
				return err
			}
			if err := r.Show(top, "%s", display.Quoted(path.String())); err != nil || !top.IsDir() {
				return err
			}
			return drawTree(ctx, r, c, top.Path, "", cmp.Or(depth, dfs.MaxPathDepth))
		})
	})
	return command
}

func drawTree(ctx context.Context, r *subcommand.Run, c *client.Client, dir, indent string, depth count) error {
	paint := painter(r)
	var held *client.Entry // the previous entry; drawn only once it is known whether it is the last
	draw := func(branch, below string) error {
		if held == nil {
			return nil
		}
		if err := r.Show(held, "%s", indent+branch+paint(held.Type, shownName(*held))+arrow(*held)); err != nil || !held.IsDir() || depth == 1 {
			return err
		}
		return drawTree(ctx, r, c, held.Path, indent+below, depth-1)
	}
	for entry, err := range c.List(ctx, dir) {
		if err := cmp.Or(draw("├── ", "│   "), err); err != nil {
			return err
		}
		held = &entry
	}
	return draw("└── ", "    ")
}
