package files

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func attrCommand(r *subcommand.Run) *cobra.Command {
	return subcommand.Family("attr", "Show and change the attributes of files and directories", attrGetCommand(r), attrSetCommand(r), attrRmCommand(r))
}

func attrGetCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "get PATH [KEY]",
		Short: "Print all attributes, or the value of one",
		Example: `  dfs attr get /report.pdf
  dfs attr get /report.pdf reviewer`,
		Args: cobra.RangeArgs(1, 2),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		name := strings.Join(args[1:], "") // KEY, or "" for all
		if len(args) > 1 && name == "" {
			return arguments.Errorf("KEY is empty; leave it out to print all attributes")
		}
		return eachPath(ctx, r, c, args[:1], func(path dfs.Path) error { return printAttributes(ctx, r, c.Lstat, path, name) })
	})
	return command
}

func attrSetCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "set PATH KEY VALUE",
		Short: "Set an attribute",
		Long: `Set an attribute. A file has at most 256, of 64 KiB in total. "mode" is an octal mode
like 644 or 2775, and "mtime" a time like 2030-01-31T12:00:00Z. A change of the content
removes "mtime", "etag", and attributes that begin with "content-" or "checksum-".`,
		Example: `  dfs attr set /report.pdf reviewer alice
  dfs attr set /bin/tool mode 755`,
		Args: cobra.ExactArgs(3),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		set := func(path string) error { return setAttribute(ctx, c, path, args[1], args[2]) }
		return eachSetting(ctx, r, c, args[:1], attributesBy(ctx, c.Lstat), set)
	})
	return command
}

func attrRmCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "rm PATH KEY...",
		Short:   "Remove attributes",
		Example: `  dfs attr rm /report.pdf reviewer`,
		Args:    cobra.MinimumNArgs(2),
	}
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		if slices.Contains(args[1:], "") {
			return arguments.Errorf("a KEY is empty; name the attributes to remove")
		}
		change := client.AttributeChange{Remove: args[1:]}
		remove := func(path string) error { return c.SetAttributes(ctx, path, change) }
		return eachSetting(ctx, r, c, args[:1], attributesBy(ctx, c.Lstat), remove)
	})
	return command
}

func setfattrCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "setfattr {-n KEY [-v VALUE] | -x KEY} PATH...",
		Short:   "Set or remove an attribute, with the flags of setfattr(1)",
		Long:    "Set or remove an attribute. VALUE is stored as it is written. Unlike 'dfs attr', this follows symbolic links.",
		Example: `  dfs setfattr -n user.color -v red /a.txt`,
		Args:    cobra.MinimumNArgs(1),
	}
	f := command.Flags()
	name := singleFlag(f, "name", "n", "`KEY` to set")
	value := f.StringP("value", "v", "", "its `VALUE`")
	remove := singleFlag(f, "remove", "x", "`KEY` to remove")
	// Override the global --verbose with a flag that has no shorthand, because -v means --value here.
	f.BoolVar(&r.Verbose, "verbose", false, "print the trace ID, error codes and retries")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		onlySets := *name != "" && *remove == ""
		onlyRemoves := *remove != "" && *name == "" && !f.Changed("value")
		if !onlySets && !onlyRemoves {
			return arguments.Errorf("give either -n KEY with -v VALUE, or -x KEY")
		}
		return eachSetting(ctx, r, c, args, attributesBy(ctx, c.Stat), func(path string) error {
			path, err := c.RealPath(ctx, path)
			switch {
			case err != nil:
				return err
			case *remove != "":
				return c.SetAttributes(ctx, path, client.AttributeChange{Remove: []string{*remove}})
			}
			return setAttribute(ctx, c, path, *name, *value)
		})
	})
	return command
}

func getfattrCommand(r *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "getfattr [-n KEY] PATH...",
		Short:   "Print attributes, with the flags of getfattr(1)",
		Long:    "Print attributes. Unlike 'dfs attr get', this follows symbolic links.",
		Example: `  dfs getfattr -n user.color /a.txt`,
		Args:    cobra.MinimumNArgs(1),
	}
	name := singleFlag(command.Flags(), "name", "n", "print only the value of `KEY`")
	command.RunE = r.With(func(ctx context.Context, c *client.Client, args []string) error {
		return eachPath(ctx, r, c, args, func(path dfs.Path) error { return printAttributes(ctx, r, c.Stat, path, *name) })
	})
	return command
}

// attributesBy returns a function that reads the attributes of a path with stat. eachSetting calls it before and
// after a change, to report whether anything has changed.
func attributesBy(ctx context.Context, stat func(context.Context, string) (client.Entry, error)) func(string) (any, error) {
	return func(path string) (any, error) {
		entry, err := stat(ctx, path)
		return entry.Attributes, err
	}
}

func setAttribute(ctx context.Context, c *client.Client, path, name, value string) error {
	set, err := client.NewAttributes(map[string]string{name: value})
	if err != nil {
		return err
	}
	return c.SetAttributes(ctx, path, client.AttributeChange{Set: set})
}

// printAttributes prints the value of the attribute name, or all attributes if name is "".
func printAttributes(ctx context.Context, r *subcommand.Run, stat func(context.Context, string) (client.Entry, error), path dfs.Path, name string) error {
	entry, err := stat(ctx, path.String())
	if err != nil {
		return err
	}
	value, found := entry.Attributes.Get(name)
	switch {
	case found:
		return r.Show(map[string]string{name: value}, "%s", display.Quoted(value))
	case name != "":
		return dfs.Errorf(dfs.NotFound, "%s has no attribute %q; leave the key out to see all", path, name)
	case r.JSON:
		return r.PrintLine(entry.Attributes)
	}
	for name, value := range entry.Attributes.All() {
		fmt.Fprintf(r.Stdout, "%s=%s\n", display.Quoted(name), display.Quoted(value))
	}
	return nil
}
