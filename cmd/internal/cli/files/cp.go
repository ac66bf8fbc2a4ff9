package files

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/transfer"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func cpCommand(r *subcommand.Run) *cobra.Command {
	flags := treeFlags{Preserve: true}
	command := &cobra.Command{
		Use:   "cp SRC... DST",
		Short: "Copy within the cluster, without transferring data",
		Long: `Copy within the cluster, also from a snapshot. A copy keeps the time and attributes of
its source and shares its chunks, so it uses no disk space. A directory that is copied
to a new path without filters appears atomically, as a point-in-time copy.

` + treeHelp,
		Example: `  dfs cp /a.txt /b.txt
  dfs cp -r /projects/x /projects/x-try
  dfs cp -f /docs/.snapshot/monday/plan.txt /docs/`,
		Args: cobra.MinimumNArgs(2),
	}
	flags.add(command)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		p := c.Preflight(ctx)
		return eachPair(ctx, &bulk{r: r, c: c, dry: flags.DryRun}, args, func(r *subcommand.Run, from, _ dfs.Path, o operands) error {
			// placeTree chooses the target, so that a repetition of an interrupted command goes to the same place.
			return placeTree(r, o, flags, func(text string, flags *treeFlags) error {
				to, err := arguments.RemotePath(text)
				if err != nil {
					return err
				}
				return copyPath(ctx, r, c, p, from, to, flags)
			})
		})
	})
	return command
}

// eachPair calls f for each source of the arguments SRC... DST, with the path that the source goes to. All paths
// are in the cluster.
func eachPair(ctx context.Context, b *bulk, args []string, f func(r *subcommand.Run, from, to dfs.Path, o operands) error) error {
	c := b.c
	sources, err := expandAll(ctx, b.r, c, args[:len(args)-1])
	if err != nil {
		return err
	}
	location, err := destination(ctx, c, args[len(args)-1], len(sources) > 1)
	if err != nil {
		return err
	}
	// look tells together which sources may be copied concurrently: regular files that replace nothing else.
	look := func(ctx context.Context, source string) (client.Entry, error) {
		file, err := b.source(ctx, source)
		if err != nil {
			return file, err
		}
		return b.replacing(ctx, file, location, "./"+file.Name)
	}
	return together(ctx, b, sources, look, func(r *subcommand.Run, source string) error {
		from, name, err := remoteSource(source)
		if err != nil {
			return err
		}
		to, err := location.of("./" + name)
		if err != nil {
			return err
		}
		if link, err := c.Lstat(ctx, from.String()); err == nil && link.Type == client.TypeSymlink {
			if err := refuseSelfLink(ctx, c, link.Path, to); err != nil {
				return err
			}
		}
		err = f(r, from, to, operands{source, args[len(args)-1], location.path.String(), to.String()})
		if len(sources) > 1 && dfs.CodeOf(err) == dfs.OverQuota { // its message names only the quota's directory
			return fmt.Errorf("%s: %w", from, err)
		}
		return err
	})
}

// copyPath copies one source. If no flag selects among files, it first tries one atomic copy of the whole
// source. It copies file by file, with transfer.CopyTree, if flags select, if the target is /, if a directory
// must be merged into an existing target, and to list the steps of a dry run.
func copyPath(ctx context.Context, r *subcommand.Run, c *client.Client, p *client.Preflight, from, to dfs.Path, flags *treeFlags) error {
	stat := c.Stat
	if flags.SourceAsIs { // with -r a symbolic link is copied, not followed, as cp(1) does
		stat = c.Lstat
	}
	source, err := stat(ctx, from.String())
	if err != nil || source.IsDir() && !flags.recursive {
		return cmp.Or(err, needsRecursion(from.String()))
	}
	if !flags.conditional() && !to.IsRoot() {
		replace := flags.overwrite && !source.IsDir()
		if flags.DryRun {
			err = p.Copy(source.Path, to.String(), replace)
		} else {
			err = c.CopyAll(ctx, source.Path, to.String(), client.Placing{Replace: replace})
		}
		switch {
		case err == nil && !flags.DryRun: // done
			return printPath(r, to)
		// Any failure is final, except that the target of a directory exists: then the two are merged below.
		case err != nil && (!source.IsDir() || dfs.CodeOf(err) != dfs.Exists):
			return hintForce(to, err)
		}
	}
	return moveTree(ctx, r, c, transfer.CopyTree, source.Path, to.String(), flags)
}

// refuseSelfLink refuses to put a symbolic link in the place of the very file that it leads to, which would lose
// the file. If a path cannot be looked up, it returns nil: the change itself then reports the error.
func refuseSelfLink(ctx context.Context, c *client.Client, leadsTo string, place dfs.Path) error {
	meant, errMeant := c.Stat(ctx, leadsTo)
	if old, err := c.Lstat(ctx, place.String()); cmp.Or(errMeant, err) == nil && old.Path == meant.Path {
		return dfs.Errorf(dfs.Invalid, "%s would be replaced by a link to itself; choose another name", place)
	}
	return nil
}

// hintForce names the flag that helps when something exists.
func hintForce(path dfs.Path, err error) error {
	if dfs.CodeOf(err) != dfs.Exists {
		return err
	}
	return &dfs.Error{Code: dfs.Exists, Message: path.String() + " exists; --force replaces a file", Cause: err}
}
