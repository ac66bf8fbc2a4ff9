package files

import (
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the small subcommands that change files: ln, touch, truncate and append.

func lnCommand(r *subcommand.Run) *cobra.Command {
	var symbolic bool
	var options client.SymlinkOptions
	command := &cobra.Command{
		Use:   "ln [-s] TARGET PATH",
		Short: "Create a hard or symbolic link",
		Long: `Give the file TARGET another name, or with -s create a symbolic link. Its TARGET need not
exist, and a relative one is resolved from the directory of the link. PATH is the link
itself, or with a trailing slash its directory.`,
		Example: `  dfs ln /logs/today.log /archive/
  dfs ln -sf releases/2.1 /current`,
		Args: cobra.ExactArgs(2),
	}
	command.Flags().BoolVarP(&symbolic, "symbolic", "s", false, "create a symbolic link")
	command.Flags().BoolVarP(&options.Overwrite, "force", "f", false, "with -s, atomically replace a file or a link")
	ifNotExists := subcommand.IfNotExists(command, "the link")
	command.MarkFlagsMutuallyExclusive("force", "if-not-exists")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if !symbolic && options.Overwrite {
			return arguments.Errorf("a hard link replaces nothing; remove PATH first, or give -s")
		}
		link, err := arguments.RemotePath(args[1])
		if err != nil {
			return err
		}
		// With a trailing slash, the link goes into that directory, under the base name of TARGET.
		target := args[0]
		location := remoteLocation{path: link, directory: strings.HasSuffix(args[1], "/")}
		link, err = location.of(target)
		if err != nil {
			return err
		}
		if !symbolic {
			return hardLink(ctx, r, c, target, link, *ifNotExists)
		}
		if err := refuseSelfLink(ctx, c, leadsTo(link, target), link); err != nil {
			return err
		}
		return symbolicLink(ctx, r, c, target, link, options, *ifNotExists)
	})
	return command
}

func symbolicLink(ctx context.Context, r *subcommand.Run, c *client.Client, target string, link dfs.Path, options client.SymlinkOptions, ifNotExists bool) error {
	current := func() (any, error) {
		entry, err := c.Lstat(ctx, link.String())
		return entry.Target(), err
	}
	changed, err := r.Changes(current, func() error { return c.Symlink(ctx, target, link.String(), options) })
	if ifNotExists && errors.Is(err, client.ErrExists) {
		changed = false
		err = checkSymlink(ctx, c, link, target)
	} else {
		err = hintForce(link, err)
	}
	if err != nil {
		return err
	}
	return printChanged(r, link, changed)
}

// checkSymlink returns an error that says what is different, unless link is a symbolic link to target.
func checkSymlink(ctx context.Context, c *client.Client, link dfs.Path, target string) error {
	entry, err := c.Lstat(ctx, link.String())
	if err != nil {
		return err
	}
	if entry.Type != client.TypeSymlink {
		return dfs.Errorf(dfs.Exists, "%s exists, but it is a %s", link, entry.Type)
	}
	if entry.Target() != target {
		return dfs.Errorf(dfs.Exists, "%s exists, but it leads to %s; --force replaces it", link, display.Quoted(entry.Target()))
	}
	return nil
}

func hardLink(ctx context.Context, r *subcommand.Run, c *client.Client, target string, link dfs.Path, ifNotExists bool) error {
	existing, err := arguments.RemotePath(target)
	if err != nil {
		return err
	}
	err = c.Link(ctx, existing.String(), link.String(), client.LinkOptions{})
	changed := err == nil
	if ifNotExists && errors.Is(err, client.ErrExists) {
		err = checkHardLink(ctx, c, link, existing)
	}
	if err != nil {
		return err
	}
	return printChanged(r, link, changed)
}

// checkHardLink returns an error unless link and target are names of the same file.
func checkHardLink(ctx context.Context, c *client.Client, link, target dfs.Path) error {
	wanted, err := c.Lstat(ctx, target.String())
	if err != nil {
		return err
	}
	present, err := c.Lstat(ctx, link.String())
	if err == nil && present.Inode != wanted.Inode {
		return dfs.Errorf(dfs.Exists, "%s exists, but it is not a name of %s", link, target)
	}
	return err
}

// leadsTo returns the absolute path that a symbolic link at link with this target would lead to.
func leadsTo(link dfs.Path, target string) string {
	if path.IsAbs(target) {
		return path.Clean(target)
	}
	return path.Join(link.Parent().String(), target)
}

func touchCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "touch PATH...",
		Aliases: []string{"touchz"},
		Short:   "Create empty files, or update modification times",
		Example: `  dfs touch /jobs/done`,
		Args:    cobra.MinimumNArgs(1),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachChange(ctx, r, c, args, func(path string) error { return touch(ctx, c, path) })
	})
	return command
}

// touch creates an empty file, or else sets the modification time of what is there. It follows symbolic links.
func touch(ctx context.Context, c *client.Client, name string) error {
	name, err := c.RealPath(ctx, name)
	if err != nil {
		return err
	}
	_, err = c.Upload(ctx, name, strings.NewReader(""), client.UploadOptions{})
	exists := errors.Is(err, client.ErrExists) || errors.Is(err, client.ErrIsDirectory)
	if !exists {
		return err // nil if the file was created
	}
	return setAttribute(ctx, c, name, dfs.AttrMTime, dfs.FormatTime(time.Now()))
}

func truncateCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "truncate SIZE PATH...",
		Short: "Shrink files, or extend them with zeros",
		Long: `Set the size of existing files, or with +SIZE extend them by that many zero bytes. What is
cut off does not go to the trash.`,
		Example: `  dfs truncate 0 /logs/app.log
  dfs truncate 1GiB /disk.img
  dfs truncate +512MiB /disk.img`,
		Args: cobra.MinimumNArgs(2),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		size, err := arguments.Named("SIZE", dfs.ParseSize, args[0])
		if err != nil {
			return err
		}
		return eachChange(ctx, r, c, args[1:], func(path string) error {
			if strings.HasPrefix(strings.TrimSpace(args[0]), "+") {
				return extend(ctx, c, path, size)
			}
			return c.Truncate(ctx, path, size)
		})
	})
	return command
}

// extend makes a file longer by so many zero bytes. It uses Grow instead of Truncate, so that it cuts off
// nothing that another client has appended since the Stat.
func extend(ctx context.Context, c *client.Client, path string, by int64) error {
	entry, err := c.Stat(ctx, path)
	if err == nil {
		err = c.Grow(ctx, entry.Path, entry.Size+by)
	}
	return err
}

func appendCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "append SRC... DST",
		Aliases: []string{"appendToFile"},
		Short:   "Append local files to a file",
		Long: `Append local files to DST, which is created if it is missing. SRC "-" is standard input.
Each source is appended atomically, even if other clients append at the same time.`,
		Example: `  date | dfs append - /logs/runs.log`,
		Args:    cobra.MinimumNArgs(2),
	}
	command.ValidArgsFunction = completeMixed(r, notFirst)
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		sources, dst := args[:len(args)-1], args[len(args)-1]
		if strings.HasSuffix(dst, "/") {
			return arguments.Errorf("%s names a directory; give the path of the file to append to", dst)
		}
		path, err := arguments.RemotePath(dst)
		if err != nil {
			return err
		}
		for _, source := range sources {
			if err := appendOne(ctx, r, c, source, path); err != nil {
				return err // going on would leave a gap in the file
			}
		}
		return nil
	})
	return command
}

func appendOne(ctx context.Context, r *subcommand.Run, c *client.Client, source string, path dfs.Path) error {
	from, err := openSource(ctx, r, c, source)
	if err != nil {
		return err
	}
	defer from.Close()
	result, err := c.Append(ctx, path.String(), from, client.UploadOptions{Size: from.Size(), ExactSize: true, Check: from.Check})
	if err != nil || !r.JSON {
		return err
	}
	return r.PrintJSON(result)
}
