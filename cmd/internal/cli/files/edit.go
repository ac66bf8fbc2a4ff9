package files

import (
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func lnCommand(r *verb.Run) *cobra.Command {
	var symbolic bool
	var options client.SymlinkOptions
	command := &cobra.Command{
		Use:   "ln -s TARGET PATH",
		Short: "Make a symbolic link",
		Long: `Make a symbolic link. TARGET need not exist; without a leading slash it counts from
the directory of the link. PATH is the link, or with a "/" at its end the directory for it.`,
		Example: `  dfs ln -sf releases/2.1 /current`,
		Args:    cobra.ExactArgs(2),
	}
	command.Flags().BoolVarP(&symbolic, "symbolic", "s", false, "needed: there are no hard links")
	command.Flags().BoolVarP(&options.Overwrite, "force", "f", false, "replace a file or a link, in one step")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if !symbolic {
			return arguments.Errorf("there are no hard links; give -s, or use 'dfs cp', which takes no room either")
		}
		path, err := arguments.RemotePath(args[1])
		if err != nil {
			return err
		}
		path, err = remotePlace{path, strings.HasSuffix(args[1], "/")}.of(args[0])
		if err != nil {
			return err
		}
		if err := refuseSelfLink(ctx, c, leadsTo(path, args[0]), path); err != nil {
			return err
		}
		if err := hintForce(path, c.Symlink(ctx, args[0], path.String(), options)); err != nil {
			return err
		}
		return printPath(r, path)
	})
	return command
}

func leadsTo(link dfs.Path, target string) string {
	if path.IsAbs(target) {
		return path.Clean(target)
	}
	return path.Join(link.Parent().String(), target)
}

func touchCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "touch PATH...",
		Aliases: []string{"touchz"},
		Short:   "Make empty files, or give what exists the present time",
		Example: `  dfs touch /jobs/done`,
		Args:    cobra.MinimumNArgs(1),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachChange(ctx, r, c, args, func(path string) error { return touch(ctx, c, path) })
	})
	return command
}

func touch(ctx context.Context, c *client.Client, name string) error {
	name, err := c.RealPath(ctx, name)
	if err != nil {
		return err
	}
	_, err = c.Upload(ctx, name, strings.NewReader(""), client.UploadOptions{})
	if !errors.Is(err, client.ErrExists) && !errors.Is(err, client.ErrIsDirectory) {
		return err
	}
	return setAttribute(ctx, c, name, dfs.AttrMTime, dfs.FormatTime(time.Now()))
}

func truncateCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "truncate SIZE PATH...",
		Short: "Cut files off, or lengthen them with zeros",
		Example: `  dfs truncate 0 /logs/app.log
  dfs truncate 1GiB /disk.img`,
		Args: cobra.MinimumNArgs(2),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		size, err := arguments.ParseSize(args[0])
		if err != nil {
			return arguments.Errorf("SIZE: %s", err)
		}
		return eachChange(ctx, r, c, args[1:], func(path string) error { return c.Truncate(ctx, path, size) })
	})
	return command
}

func appendCommand(r *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "append SRC... DST",
		Aliases: []string{"appendToFile"},
		Short:   "Add local files to the end of a file",
		Long: `Add local files to the end of DST, which is made if it is missing. SRC "-" is standard
input. Each arrives in one piece, also when others append at the same time.`,
		Example: `  date | dfs append - /logs/runs.log`,
		Args:    cobra.MinimumNArgs(2),
	}
	command.ValidArgsFunction = completeMixed(r, notFirst)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		path, err := arguments.RemotePath(args[len(args)-1])
		for i := 0; i < len(args)-1 && err == nil; i++ { // going on after a failure would leave a gap
			err = appendOne(ctx, r, c, args[i], path)
		}
		return err
	})
	return command
}

func appendOne(ctx context.Context, r *verb.Run, c *client.Client, source string, path dfs.Path) error {
	from, err := openSource(ctx, r, c, source)
	if err != nil {
		return err
	}
	defer from.Close()
	result, err := c.Append(ctx, path.String(), from, client.UploadOptions{Size: from.Size(), Check: from.Check})
	if err != nil || !r.JSON {
		return err
	}
	return r.PrintJSON(result)
}
