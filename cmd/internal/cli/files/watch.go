package files

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func watchCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "watch [PATH]",
		Short: "Print changes as they happen",
		Long: `Print the changes at and below PATH as they happen, each once and in order, even across
leader changes. A line has the index of the event, its type (create, modify, rename, delete,
mkdir, attributes) and its path. --since resumes after an index that is among the last
65,536 events of the cluster. PATH need not exist yet, and is not a pattern.`,
		Example: `  dfs watch /inbox
  dfs watch --json --since 1041 /inbox`,
		Args: cobra.MaximumNArgs(1),
	}
	var since, limit count
	f := command.Flags()
	f.Var(&since, "since", "resume after the event with this `INDEX` (default: from now)")
	f.Var(&limit, "count", "exit after `N` events (default: when interrupted)")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if f.Changed("count") && limit == 0 {
			return arguments.Errorf("--count must be 1 or more; leave it out to watch until interrupted")
		}
		path, err := arguments.RemotePath(orRoot(args)[0])
		if err != nil {
			return err
		}
		literal, err := literalDepth(ctx, c, path, ruleOf(r))
		if err != nil {
			return err
		}
		if literal < len(path.Names()) {
			return arguments.Errorf("watch takes no pattern; name the directory, or add --no-glob if %s is a name", path)
		}
		real, err := c.RealPath(ctx, path.String())
		if err != nil {
			return err
		}
		index, err := c.LastEvent(ctx, real)
		if errors.Is(err, client.ErrNotFound) { // the path need not exist, so it is a grant that is missing
			return dfs.Errorf(dfs.NotFound, "%w; watch a path that your key can read, as 'dfs whoami' lists them", err)
		} else if err != nil {
			return err
		}
		if f.Changed("since") {
			index = uint64(since)
		}
		seen := count(0)
		for e, err := range c.Watch(ctx, real, index) {
			if err == nil {
				// Only a rename has a To. For other events, the arrow is trimmed off again.
				paths := strings.TrimSuffix(display.Quoted(e.Path)+" -> "+display.Quoted(e.To), " -> ")
				err = r.Show(e, "%d %s %s", e.Index, e.Type, paths)
			}
			seen++
			if err != nil || seen == limit { // without --count, limit is 0 and is never reached
				return untilInterrupted(ctx, err)
			}
		}
		return nil
	})
	return command
}

// untilInterrupted returns err, or nil if ctx has ended. It is for subcommands whose usual end is Ctrl-C.
func untilInterrupted(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return nil
	}
	return err
}
