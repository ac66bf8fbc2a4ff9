package subcommand

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
)

// AdaptFlags applies arguments.AdaptFlag to the flags of a command and its subcommands. Run.Execute calls it.
func AdaptFlags(command *cobra.Command) {
	command.Flags().VisitAll(arguments.AdaptFlag)
	command.PersistentFlags().VisitAll(arguments.AdaptFlag)
	for _, subcommand := range command.Commands() {
		AdaptFlags(subcommand)
	}
}

// Annotations of a command and of a flag.
const (
	ownChecks   = "own-checks"  // of a command; see OwnChecks
	overridable = "overridable" // of a flag; see Overridable
)

// Overridable allows a flag to be given more than once, like a global flag. The last value is used.
func Overridable(flag *pflag.Flag) { flag.Annotations = map[string][]string{overridable: {"true"}} }

// OwnChecks marks commands, with their subcommands, as validating their own input, and returns them. For all other
// commands, Run.Execute refuses empty arguments, empty flags and repeated flags.
func OwnChecks(commands ...*cobra.Command) []*cobra.Command {
	for _, command := range commands {
		if command.Annotations == nil {
			command.Annotations = make(map[string]string)
		}
		command.Annotations[ownChecks] = "true"
		OwnChecks(command.Commands()...)
	}
	return commands
}

// checkArguments refuses empty arguments and flags, which a default would silently replace, and a repeated flag,
// whose first value would be dropped. A global flag may be repeated, so that a wrapper script can set a default
// for it.
func (r *Run) checkArguments(command *cobra.Command, args []string) (err error) {
	if command.DisableFlagParsing {
		return nil
	}
	strict := command.Annotations[ownChecks] == ""
	if i := slices.Index(args, ""); strict && i >= 0 {
		return arguments.Errorf("argument %d is empty; usage: %s", i+1, command.UseLine())
	}
	command.Flags().Visit(func(flag *pflag.Flag) {
		global := command.Root().PersistentFlags().Lookup(flag.Name) == flag
		text, isText := flag.Value.(*arguments.Text)
		repeated := isText && text.Repeated()
		mayRepeat := !strict || global || flag.Annotations[overridable] != nil
		needsValue := strict || global
		switch {
		case err != nil: // only the first error is kept
		case needsValue && isEmpty(flag.Value):
			err = arguments.Empty("--" + flag.Name)
		case repeated && !mayRepeat:
			err = arguments.Errorf("--%s is given twice with different values: give it once", flag.Name)
		case repeated:
			r.Notice(fmt.Sprintf("--%s is given more than once; only the last value is used", flag.Name))
		}
	})
	return err
}

// isEmpty tells whether a flag's value is a blank string, an empty list, or a list with an empty element.
func isEmpty(value pflag.Value) bool {
	if list, ok := value.(pflag.SliceValue); ok {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	_, isText := value.(*arguments.Text)
	return isText && strings.TrimSpace(value.String()) == ""
}

// refuseUnknown intercepts the help for an unknown subcommand, as in "dfs admin nosuch --help". Cobra would print
// the help of the parent and report success. After the command has run, the returned function gives the error for
// such a case, or nil.
func refuseUnknown(root *cobra.Command) (rejection func() error) {
	var err error
	help := root.HelpFunc()
	root.SetHelpFunc(func(command *cobra.Command, args []string) {
		// Arguments that are left over behind a parent are an error, except in "dfs --help ls".
		if rest := command.Flags().Args(); command.HasSubCommands() && len(rest) > 0 {
			child, _, _ := command.Find(rest) // returns command itself if rest names no subcommand
			if child == command || !command.Flags().Changed("help") {
				err = unknownSubcommand(command, rest)
				return
			}
			command = child
		}
		help(command, args)
	})
	return func() error { return err }
}

// unknownSubcommand is the cobra.PositionalArgs of a command that only has subcommands.
func unknownSubcommand(command *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	command.SuggestionsMinimumDistance = 2 // suggest names within two typing errors
	if meant := command.SuggestionsFor(args[0]); len(meant) > 0 && args[0] != "" {
		return arguments.Errorf("unknown command %q for %q; did you mean %s?", args[0], command.CommandPath(), strings.Join(meant, " or "))
	}
	return arguments.Errorf("unknown command %q for %q", args[0], command.CommandPath())
}
