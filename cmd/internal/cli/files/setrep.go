package files

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func setrepCommand(r *verb.Run) *cobra.Command {
	var recursive bool
	command := &cobra.Command{
		Use:   "setrep N PATH...",
		Short: "Set the replication factor of files",
		Long: `Set the replication factor of files; with -R, of all files below directories.

The cluster adds or removes replicas in the background; 'dfs fsck' shows the progress.`,
		Example: `  dfs setrep 2 /logs/app.log
  dfs setrep -R 3 /backup`,
		Args: cobra.MinimumNArgs(2),
	}
	command.Flags().BoolVarP(&recursive, "recursive", "R", false, "apply to all files below directories")
	command.RunE = func(command *cobra.Command, args []string) error {
		replication, err := strconv.Atoi(args[0])
		if err == nil {
			err = dfs.CheckReplication(replication)
		}
		if err != nil || strings.HasPrefix(args[0], "+") { // +1 must not mean one replica
			return arguments.Errorf("%.40q is not a number of replicas: give 1 to %d, without a sign; see `dfs setrep --help`", args[0], dfs.MaxReplication)
		}
		set := setReplication
		if recursive {
			set = setReplicationBelow
		}
		return r.With(func(ctx context.Context, c *client.Client, paths []string) error {
			return eachPath(ctx, r, c, paths, func(path dfs.Path) error { return set(ctx, r, c, path, replication) })
		})(command, args[1:])
	}
	return command
}

func setReplication(ctx context.Context, r *verb.Run, c *client.Client, path dfs.Path, replication int) error {
	current := func() (any, error) {
		entry, err := c.Stat(ctx, path.String())
		return entry.Replication, err
	}
	changed, err := r.Changes(current, func() error { return c.SetReplication(ctx, path.String(), replication) })
	if dfs.CodeOf(err) == dfs.IsDirectory {
		return dfs.Errorf(dfs.IsDirectory, "%w (-R sets it for all files in it)", err)
	}
	if err != nil {
		return err
	}
	return printSetUp(r, path, changed)
}

// setReplicationBelow goes through a directory tree. A file that disappears
// meanwhile is passed over.
func setReplicationBelow(ctx context.Context, r *verb.Run, c *client.Client, path dfs.Path, replication int) error {
	entry, err := c.Stat(ctx, path.String())
	if err != nil {
		return err
	}
	if entry.Type == client.TypeFile {
		return setReplication(ctx, r, c, path, replication)
	}
	open := []dfs.Path{path}
	for len(open) > 0 {
		dir := open[len(open)-1]
		open = open[:len(open)-1]
		for entry, err := range c.List(ctx, dir.String()) {
			if gone := dfs.CodeOf(err) == dfs.NotFound && dir != path; gone {
				break
			}
			if err != nil {
				return err
			}
			child, err := dir.Join(entry.Name)
			if err != nil {
				return err
			}
			if entry.IsDir() {
				open = append(open, child)
			}
			if entry.Type != client.TypeFile { // a link may lead out of the directory
				continue
			}
			if err := setReplication(ctx, r, c, child, replication); err != nil && dfs.CodeOf(err) != dfs.NotFound {
				return err
			}
		}
	}
	return nil
}
