package files

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func rmCommand(r *verb.Run) *cobra.Command {
	var options client.DeleteOptions
	var force, dry bool
	command := &cobra.Command{
		Use:   "rm PATH...",
		Short: "Move files and directories into the trash",
		Long: `Move files and empty directories into the trash; with -r, directories with all that
is in them. 'dfs trash restore' brings them back for 24 hours, and until then they
take room and count for quotas. --permanent deletes at once and for good.`,
		Example: `  dfs rm /logs/app.log
  dfs rm -r /logs
  dfs rm --permanent '/tmp/*.iso'`,
		Args: cobra.MinimumNArgs(1),
	}
	command.Flags().BoolVarP(&options.Recursive, "recursive", "r", false, "directories with all that is in them")
	command.Flags().BoolVar(&options.Permanent, "permanent", false, "delete for good, not into the trash")
	command.Flags().BoolVarP(&force, "force", "f", false, "what does not exist is fine")
	dryRunFlag(command, &dry)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		forgive := func(err error) error {
			if force && dfs.CodeOf(err) == dfs.NotFound {
				return nil
			}
			return err
		}
		return verb.Each(ctx, r, args, func(arg string) error {
			paths, err := expand(ctx, c, arg)
			if err != nil {
				return forgive(err)
			}
			return verb.Each(ctx, r, paths, func(path dfs.Path) error { return forgive(remove(ctx, r, c, path, options, dry)) })
		})
	})
	return command
}

func remove(ctx context.Context, r *verb.Run, c *client.Client, path dfs.Path, options client.DeleteOptions, dry bool) error {
	switch {
	case path.IsRoot():
		return dfs.Errorf(dfs.Invalid, "/ cannot be deleted; name what is in it")
	case dry:
		return pretend(ctx, r, c, step{Action: "delete", Path: path.String()})
	}
	err := c.Delete(ctx, path.String(), options)
	switch code := dfs.CodeOf(err); {
	case code == dfs.NotEmpty && !options.Recursive:
		return &dfs.Error{Code: code, Message: path.String() + " is not empty; -r deletes it with all that is in it", Cause: err}
	case code == dfs.Conflict && !options.Permanent:
		return dfs.Errorf(code, "this cluster has no trash yet, so only --permanent deletes: %w", err)
	case err != nil:
		return err
	}
	return printPath(r, path)
}
