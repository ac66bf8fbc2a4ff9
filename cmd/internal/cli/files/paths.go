package files

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const wildcards = `*?[`

// expand returns the paths that an argument stands for. One with wildcards is a pattern, as in
// the shell, unless something has just that name.
func expand(ctx context.Context, c *client.Client, arg string) ([]dfs.Path, error) {
	pattern, err := arguments.RemotePath(arg)
	if err != nil || !strings.ContainsAny(arg, wildcards) {
		return []dfs.Path{pattern}, err
	}
	if _, err := c.Lstat(ctx, arg); !missing(err) {
		return []dfs.Path{pattern}, err
	}
	if _, err := path.Match(arg, ""); err != nil {
		return nil, arguments.Errorf("there is no %s, and it is no pattern either; write a [ that is meant as \\[", pattern)
	}
	found, err := glob(ctx, c, dfs.Root, pattern.Names())
	if strings.HasSuffix(arg, "/") { // only directories
		found = slices.DeleteFunc(found, func(p dfs.Path) bool {
			entry, failed := c.Lstat(ctx, p.String())
			err = cmp.Or(err, unlessMissing(failed))
			return !entry.IsDir()
		})
	}
	if err == nil && len(found) == 0 {
		err = dfs.Errorf(dfs.NotFound, "nothing matches %s; see what is there with 'dfs ls'", pattern)
	}
	return found, err
}

// match is path.Match with the shell's way to negate a class, [!x].
func match(pattern, name string) (bool, error) {
	return path.Match(strings.NewReplacer(`\\`, `\\`, `\[`, `\[`, "[!", "[^").Replace(pattern), name)
}

func missing(err error) bool {
	return errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrNotDirectory)
}

func unlessMissing(err error) error {
	if missing(err) {
		return nil
	}
	return err
}

func glob(ctx context.Context, c *client.Client, dir dfs.Path, patterns []string) (found []dfs.Path, err error) {
	names, err := matching(ctx, c, dir, patterns[0])
	for i := 0; i < len(names) && err == nil; i++ {
		below := make([]dfs.Path, 1)
		if below[0], err = dir.Join(names[i]); err == nil && len(patterns) > 1 {
			below, err = glob(ctx, c, below[0], patterns[1:])
		}
		found = append(found, below...)
	}
	return found, unlessMissing(err)
}

// matching returns the names in a directory that a valid pattern stands for. As in the shell, a
// dot at the beginning has to be written.
func matching(ctx context.Context, c *client.Client, dir dfs.Path, pattern string) (names []string, err error) {
	if !strings.ContainsAny(pattern, wildcards) {
		_, err := c.Lstat(ctx, path.Join(dir.String(), pattern))
		return []string{pattern}, err
	}
	for entry, err := range c.List(ctx, dir.String()) {
		if err != nil {
			return nil, err
		}
		if matches, _ := match(pattern, entry.Name); matches && (entry.Name[0] != '.' || pattern[0] == '.') {
			names = append(names, entry.Name)
		}
	}
	return names, nil
}

// expandAll expands the sources of a verb, before anything is done. A source that is written DIR/.
// stays so.
func expandAll(ctx context.Context, c *client.Client, args []string) (sources []string, err error) {
	for _, arg := range args {
		if !strings.ContainsAny(arg, wildcards) {
			sources = append(sources, arg)
			continue
		}
		paths, err := expand(ctx, c, arg)
		if err != nil {
			return nil, err
		}
		for _, p := range paths {
			sources = append(sources, p.String())
		}
	}
	return sources, apart(sources, path.Base)
}

// eachPath is verb.Each for remote paths and patterns.
func eachPath(ctx context.Context, r *verb.Run, c *client.Client, args []string, f func(dfs.Path) error) error {
	return verb.Each(ctx, r, args, func(arg string) error {
		paths, err := expand(ctx, c, arg)
		if err != nil {
			return err
		}
		return verb.Each(ctx, r, paths, f)
	})
}

// eachChange is eachPath for a change that has nothing to tell.
func eachChange(ctx context.Context, r *verb.Run, c *client.Client, args []string, change func(path string) error) error {
	return eachPath(ctx, r, c, args, func(path dfs.Path) error {
		if err := change(path.String()); err != nil {
			return err
		}
		return printPath(r, path)
	})
}

// orRoot is for verbs that mean / when they are given nothing.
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

// completeRemote has the shell complete the remote paths of verbs.
func completeRemote(r *verb.Run, commands ...*cobra.Command) []*cobra.Command {
	for _, command := range commands {
		if completeRemote(r, command.Commands()...); command.ValidArgsFunction == nil && !command.HasSubCommands() {
			command.ValidArgsFunction = func(command *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
				return completePath(r, command, typed)
			}
		}
	}
	return commands
}

// completeMixed is for verbs with paths on both sides. Remote says of an argument, by its number,
// whether it may be one in the cluster. When nothing there fits, the shell offers local files.
func completeMixed(r *verb.Run, remote func(n int, typed string) bool) cobra.CompletionFunc {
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

// completePath offers nothing when something fails: the shell has no place for an error.
func completePath(r *verb.Run, command *cobra.Command, typed string) (found []string, directive cobra.ShellCompDirective) {
	r.Timeout, r.Quiet, directive = completionTimeout, true, cobra.ShellCompDirectiveNoFileComp
	c, err := r.Client()
	if err != nil {
		return nil, directive
	}
	defer c.Close()
	if typed == "" || typed == remotePrefix {
		typed += "/"
	}
	dir, begun := path.Split(typed)
	for entry, err := range c.Walk(command.Context(), cmp.Or(strings.TrimPrefix(dir, remotePrefix), "/"), client.WalkOptions{Prefix: begun, Shallow: true}) {
		if err != nil || len(found) == maxCompletions {
			break
		}
		if display.Line(entry.Name) == entry.Name {
			found = append(found, dir+entry.Name)
		}
		if entry.IsDir() {
			directive |= cobra.ShellCompDirectiveNoSpace
		}
	}
	return found, directive
}
