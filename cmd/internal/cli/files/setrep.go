package files

import (
	"cmp"
	"context"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func setrepCommand(r *subcommand.Run) *cobra.Command {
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
		return r.With(func(ctx context.Context, c *client.Client, args []string) error {
			pathsOf := func(r *subcommand.Run, arg string) ([]dfs.Path, error) {
				paths, _, err := expand(ctx, r, c, arg)
				return paths, err
			}
			b := &bulk{r: r, c: c}
			return b.eachPath(ctx, args, pathsOf, func(r *subcommand.Run, path dfs.Path) error {
				if recursive {
					entry, err := c.Stat(ctx, path.String())
					if err != nil {
						return err
					}
					if entry.IsDir() {
						return setReplicationBelow(ctx, b, path, replication)
					}
				}
				return setReplication(ctx, r, c, path, replication)
			})
		})(command, args[1:])
	}
	return command
}

func setReplication(ctx context.Context, r *subcommand.Run, c *client.Client, path dfs.Path, replication int) error {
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
	return printChanged(r, path, changed)
}

// setReplicationBelow sets the replication of all files below top. It lists the tree, and changes the files in
// batches, several at once. After a failure it starts no further file. It skips what is deleted meanwhile.
func setReplicationBelow(ctx context.Context, b *bulk, top dfs.Path, replication int) error {
	const batchSize = 32 * filesAtOnce
	var files []dfs.Path                // the batch: listed, and not yet changed
	inodes := make(map[dfs.Path]uint64) // of the batch, so that hard links of one file are not changed concurrently
	var failed atomic.Bool
	look := func(_ context.Context, file dfs.Path) (client.Entry, error) {
		return client.Entry{Type: client.TypeFile, Inode: inodes[file]}, nil
	}
	changeBatch := func() error {
		defer clear(inodes)
		return together(ctx, b, files, look, func(r *subcommand.Run, file dfs.Path) error {
			if failed.Load() {
				return nil
			}
			if err := setReplication(ctx, r, b.c, file, replication); err != nil && dfs.CodeOf(err) != dfs.NotFound {
				failed.Store(true)
				return err
			}
			return nil
		})
	}
	for toList := []dfs.Path{top}; len(toList) > 0; {
		dir := toList[len(toList)-1]
		toList = toList[:len(toList)-1]
		for entry, err := range b.c.List(ctx, dir.String()) {
			if dfs.CodeOf(err) == dfs.NotFound && dir != top { // a subdirectory was deleted meanwhile
				break
			}
			if unanswered(err) { // the cluster is down, so the listed files are not tried
				return err
			}
			if err != nil { // still change the files that were listed before the error
				return cmp.Or(changeBatch(), err)
			}
			child, err := dir.Join(entry.Name)
			if err != nil {
				return err
			}
			if entry.IsDir() {
				toList = append(toList, child)
			}
			if entry.Type == client.TypeFile { // skip symbolic links, which may lead out of the tree
				files = append(files, child)
				inodes[child] = entry.Inode
			}
			if len(files) == batchSize {
				if err := changeBatch(); err != nil {
					return err
				}
				files = files[:0]
			}
		}
	}
	return changeBatch()
}
