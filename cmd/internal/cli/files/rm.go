package files

import (
	"context"
	"errors"
	"slices"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func rmCommand(r *subcommand.Run) *cobra.Command {
	var options client.DeleteOptions
	var force, dry bool
	command := &cobra.Command{
		Use:   "rm PATH...",
		Short: "Move files and directories to the trash",
		Long: `Move files and empty directories to the trash; with -r, directories and their contents.
'dfs trash restore' brings them back until they expire, by default after 24 hours. Until
then they use space, but count toward no quota. --permanent bypasses the trash.`,
		Example: `  dfs rm /logs/app.log
  dfs rm -r /logs
  dfs rm --permanent '/tmp/*.iso'
  dfs rm --no-glob -- "$name"`,
		Args: func(command *cobra.Command, args []string) error {
			if force { // xargs runs it without arguments when nothing was found
				return nil
			}
			return cobra.MinimumNArgs(1)(command, args)
		},
	}
	command.Flags().BoolVarP(&options.Recursive, "recursive", "r", false, "remove directories and their contents")
	command.Flags().BoolVar(&options.Permanent, "permanent", false, "delete permanently, bypassing the trash")
	command.Flags().BoolVarP(&force, "force", "f", false, "ignore paths that do not exist")
	dryRunFlag(command, &dry)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		unlessForced := func(err error) error { // with -f, a missing path is no error
			if force && missing(err) {
				return nil
			}
			return err
		}
		remove := func(path dfs.Path) error { return c.Delete(ctx, path.String(), options) }
		report := printPath
		if dry {
			p := c.Preflight(ctx)
			remove = func(path dfs.Path) error { return p.Delete(path.String(), options) }
			report = func(r *subcommand.Run, path dfs.Path) error {
				return showStep(r, step{Action: "delete", Path: path.String()})
			}
		}
		pathsOf := func(r *subcommand.Run, arg string) ([]dfs.Path, error) {
			paths, err := pathsToRemove(ctx, r, c, arg, options.Permanent)
			if err != nil {
				return nil, unlessForced(err)
			}
			return paths, nil
		}
		// Delete several files at once; see together.go.
		b := &bulk{r: r, c: c, dry: dry}
		return b.eachPath(ctx, args, pathsOf, func(r *subcommand.Run, path dfs.Path) error {
			if path.IsRoot() {
				return dfs.Errorf(dfs.Invalid, "/ cannot be deleted; name what is in it")
			}
			if err := remove(path); err != nil {
				return unlessForced(explainRemoval(path, options, err))
			}
			return report(r, path)
		})
	})
	return command
}

// pathsToRemove returns the paths that an argument of rm stands for. Unlike expand, it makes rm safe to run twice:
// once a file named "a*" is gone, the same command must not delete "ab". So an argument is not expanded if the trash
// has an item of exactly that name. --permanent leaves no such item, so it refuses a name that, as a pattern, would
// match other files. With --glob or --no-glob the user has said what is meant, and both checks are skipped.
func pathsToRemove(ctx context.Context, r *subcommand.Run, c *client.Client, arg string, permanent bool) ([]dfs.Path, error) {
	paths, isPattern, err := expand(ctx, r, c, arg)
	if err == nil && !isPattern {
		err = refuseSlashOnLink(ctx, c, arg, paths[0])
	}
	if err != nil || r.Glob || r.NoGlob {
		return paths, err
	}
	named, err := arguments.RemotePath(arg)
	switch {
	case err != nil:
		return nil, err
	case isPattern: // was it a name before an earlier run deleted it?
		items, real, err := trashAt(ctx, c, named, ofOwnKey)
		noTrash := errors.Is(err, client.ErrConflict) // the cluster has none yet
		if unlessMissing(err) != nil && !noTrash {
			return nil, err
		}
		if slices.ContainsFunc(items, func(item client.Trashed) bool { return item.Path == real.String() }) {
			r.Notice(named.String() + " is the name of something in your trash, so it is not expanded; --glob makes it a pattern")
			return nil, dfs.Errorf(dfs.NotFound, "there is no %s", named)
		}
	case permanent && starred(named.Name()): // an existing name with a *: what would a second run match?
		parentDepth := len(named.Names()) - 1 // only the last component is taken as a pattern
		matches, err := glob(ctx, c, named, parentDepth, starred)
		if err != nil && !errors.As(err, new(*arguments.Error)) { // an invalid pattern matches nothing
			return nil, err
		}
		if i := slices.IndexFunc(matches, func(match dfs.Path) bool { return match != named }); i >= 0 {
			return nil, arguments.Errorf("%s is a name, and also a pattern that matches %s; add --no-glob to delete only that name", named, matches[i])
		}
	}
	return paths, nil
}

// explainRemoval adds to an error the flag that would help.
func explainRemoval(path dfs.Path, options client.DeleteOptions, err error) error {
	switch code := dfs.CodeOf(err); {
	case code == dfs.NotEmpty && !options.Recursive:
		return &dfs.Error{Code: code, Message: path.String() + " is not empty; -r deletes it with its contents", Cause: err}
	case code == dfs.Conflict && !options.Permanent:
		return dfs.Errorf(code, "this cluster has no trash yet, so only --permanent deletes: %w", err)
	}
	return err
}
