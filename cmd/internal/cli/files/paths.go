package files

import (
	"cmp"
	"context"
	"errors"
	"path"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// missing tells whether err says that a path does not exist.
func missing(err error) bool {
	return dfs.CodeOf(err) == dfs.NotFound || dfs.CodeOf(err) == dfs.NotDirectory
}

// unlessMissing returns err, or nil if err says that a path does not exist.
func unlessMissing(err error) error {
	if missing(err) {
		return nil
	}
	return err
}

// statOrLink returns the entry that a path leads to. For a symbolic link that is dangling or part of a loop
// (ErrInvalid), it returns the link itself.
func statOrLink(ctx context.Context, c *client.Client, p dfs.Path) (client.Entry, error) {
	entry, err := c.Stat(ctx, p.String())
	if missing(err) || errors.Is(err, client.ErrInvalid) {
		return c.Lstat(ctx, p.String())
	}
	return entry, err
}

// realPath resolves all links in a path, which need not exist.
func realPath(ctx context.Context, c *client.Client, p dfs.Path) (dfs.Path, error) {
	real, err := c.RealPath(ctx, p.String())
	if err != nil {
		return p, err
	}
	return dfs.ParsePath(real)
}

// refuseSlashOnLink refuses the argument "link/" of rm and mv, because it could mean the link or its target.
func refuseSlashOnLink(ctx context.Context, c *client.Client, arg string, p dfs.Path) error {
	if !strings.HasSuffix(arg, "/") {
		return nil
	}
	entry, err := c.Lstat(ctx, p.String())
	if err == nil && entry.Type == client.TypeSymlink {
		return dfs.Errorf(dfs.Invalid, "%s is a symbolic link; leave out the trailing slash to mean the link, or name its target", p)
	}
	return err
}

// eachPath expands each argument, a path in the cluster or a pattern, and calls f for each resulting path. Like
// subcommand.Each, it reports a failure and goes on.
func eachPath(ctx context.Context, r *subcommand.Run, c *client.Client, args []string, f func(dfs.Path) error) error {
	return subcommand.Each(ctx, r, args, func(arg string) error {
		paths, _, err := expand(ctx, r, c, arg)
		if err != nil {
			return err
		}
		return subcommand.Each(ctx, r, paths, f)
	})
}

// eachChange is eachPath for a change. It prints each changed path with --json, and nothing otherwise.
func eachChange(ctx context.Context, r *subcommand.Run, c *client.Client, args []string, change func(path string) error) error {
	return eachPath(ctx, r, c, args, func(path dfs.Path) error {
		if err := change(path.String()); err != nil {
			return err
		}
		return printPath(r, path)
	})
}

// eachSetting is eachChange for an idempotent change. With --json it also calls state before and after the
// change, and reports in the field "changed" whether the two results differ.
func eachSetting(ctx context.Context, r *subcommand.Run, c *client.Client, args []string, state func(path string) (any, error), change func(path string) error) error {
	return eachPath(ctx, r, c, args, func(path dfs.Path) error {
		current := func() (any, error) { return state(path.String()) }
		changed, err := r.Changes(current, func() error { return change(path.String()) })
		if err != nil {
			return err
		}
		return printChanged(r, path, changed)
	})
}

// printChanged prints the result of an idempotent change as JSON: the path, and whether anything has changed.
// Without --json it prints nothing.
func printChanged(r *subcommand.Run, path dfs.Path, changed bool) error {
	if !r.JSON {
		return nil
	}
	return r.PrintJSON(subcommand.WithChanged(map[string]string{"path": path.String()}, changed))
}

// orRoot returns args, or the single argument "/" if there are none.
func orRoot(args []string) []string {
	if len(args) == 0 {
		return []string{"/"}
	}
	return args
}

const (
	completionTimeout = 2 * time.Second
	maxCompletions    = 1000
)

// completeRemote sets up the shell completion of paths in the cluster, for the commands and all their subcommands.
// A command that has a completion of its own keeps it. completeRemote returns the commands.
func completeRemote(r *subcommand.Run, commands ...*cobra.Command) []*cobra.Command {
	for _, command := range commands {
		completeRemote(r, command.Commands()...)
		if command.ValidArgsFunction == nil && !command.HasSubCommands() {
			command.ValidArgsFunction = func(command *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
				return completePath(r, command, typed)
			}
		}
	}
	return commands
}

// completeMixed is the shell completion of subcommands that take both local paths and paths in the cluster.
// remote tells whether argument n, counted from 0, may be in the cluster. If nothing there fits, the shell
// offers local files.
func completeMixed(r *subcommand.Run, remote func(n int, typed string) bool) cobra.CompletionFunc {
	return func(command *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if remote(len(args), typed) {
			if found, directive := completePath(r, command, typed); len(found) > 0 {
				return found, directive
			}
		}
		return nil, cobra.ShellCompDirectiveDefault
	}
}

func notFirst(n int, _ string) bool { return n > 0 }

// completePath returns the paths in the cluster that begin with what the user has typed. It ignores errors, because
// the shell has no place to show them.
func completePath(r *subcommand.Run, command *cobra.Command, typed string) (found []string, directive cobra.ShellCompDirective) {
	r.Timeout = completionTimeout
	r.Quiet = true
	directive = cobra.ShellCompDirectiveNoFileComp
	c, err := r.Client()
	if err != nil {
		return nil, directive
	}
	defer c.Close()
	if typed == "" || typed == remotePrefix {
		typed += "/"
	}
	dir, namePrefix := path.Split(typed)
	remoteDir := cmp.Or(strings.TrimPrefix(dir, remotePrefix), "/")
	options := client.WalkOptions{Prefix: namePrefix, Shallow: true, GrantedOnly: true}
	for entry, err := range c.Walk(command.Context(), remoteDir, options) {
		if err != nil || len(found) == maxCompletions {
			break
		}
		if display.Line(entry.Name) == entry.Name { // leave out names that would need escaping
			found = append(found, dir+entry.Name)
		}
		if entry.IsDir() {
			directive |= cobra.ShellCompDirectiveNoSpace
		}
	}
	return found, directive
}
