package subcommand

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/internal/arguments"
)

// The titles under which 'help --all' lists what the default help leaves out.
const (
	Alternatives    = "Alternatives"
	RaftGroup       = "Raft group"
	SeparateDaemons = "Separate daemons"
)

// unlistedUnder is the annotation of an Unlisted command. Its value is one of the titles above.
const unlistedUnder = "unlisted-under"

// AddGroup adds commands that the help lists under a title, below the groups so far.
func AddGroup(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, command := range commands {
		command.GroupID = title
		parent.AddCommand(command)
	}
}

// Unlisted takes a command out of the default help; 'help --all' lists it under a title. Unlike a
// command that cobra hides, it keeps its manual page and its completion.
func Unlisted(title string, command *cobra.Command) *cobra.Command {
	if command.Annotations == nil {
		command.Annotations = make(map[string]string)
	}
	command.Annotations[unlistedUnder] = title
	return command
}

// AddUnlisted adds commands that only 'help --all' lists.
func AddUnlisted(parent *cobra.Command, title string, commands ...*cobra.Command) {
	for _, command := range commands {
		parent.AddCommand(Unlisted(title, command))
	}
}

// SetHelp adds the subcommand 'help' to a program. It also makes every help text omit the Unlisted commands, except
// with 'help --all'.
func SetHelp(root *cobra.Command) {
	var all bool // the flag of 'help --all'
	printHelp := withPlainSwitches(root.HelpFunc())
	root.SetHelpFunc(func(command *cobra.Command, args []string) {
		if all {
			groupUnlisted(command)
			printHelp(command, args)
			printUnlistedBelow(command)
			return
		}
		unlisted := unlistedOf(command)
		for _, sub := range unlisted {
			sub.Hidden = true // not earlier, or it would lose its manual page and its completion
		}
		printHelp(command, args)
		if len(unlisted) > 0 {
			path := strings.TrimPrefix(command.CommandPath(), root.Name())
			command.Printf("Use \"%s help --all%s\" to list all commands, also those for separate daemons.\n", root.Name(), path)
		}
	})
	help := &cobra.Command{
		Use:   "help [COMMAND]",
		Short: "Help about any command",
		RunE: func(_ *cobra.Command, args []string) error {
			command, rest, err := root.Find(args)
			if err != nil || command == nil || len(rest) > 0 { // cobra's built-in help would exit with 0 here
				return arguments.Errorf("there is no help for %q; `%s help --all` lists the commands", strings.Join(args, " "), root.Name())
			}
			command.InitDefaultHelpFlag()
			return command.Help()
		},
	}
	help.Flags().BoolVar(&all, "all", false, "also list the commands for separate daemons, and alternatives to other commands")
	root.SetHelpCommand(help)
}

// withPlainSwitches wraps a help function so that pflag does not print [=true|false] behind every boolean flag.
// pflag prints that for values with the method IsBoolFlag, so each value is put in a struct that lacks the method.
func withPlainSwitches(help func(*cobra.Command, []string)) func(*cobra.Command, []string) {
	hide := func(flag *pflag.Flag) {
		if flag.Value.Type() == "bool" {
			flag.Value = struct{ pflag.Value }{flag.Value}
		}
	}
	return func(command *cobra.Command, args []string) {
		command.LocalFlags().VisitAll(hide)
		command.InheritedFlags().VisitAll(hide)
		help(command, args)
	}
}

// exampleCommand matches the program dfs in an example, and the word behind it.
var exampleCommand = regexp.MustCompile(`[\s(]dfs [a-z-]+`)

// RenameExamples replaces "dfs" with the name of the program root in the examples of all its commands. An example
// of a command that the program lacks, such as a daemon, still names dfs.
func RenameExamples(root *cobra.Command) {
	rename := func(match string) string {
		before, word, _ := strings.Cut(match, "dfs ")
		matches := func(c *cobra.Command) bool { return c.Name() == word || c.HasAlias(word) }
		isSubcommand := word == "help" || slices.ContainsFunc(root.Commands(), matches)
		isFlag := strings.HasPrefix(word, "--")
		if isSubcommand || isFlag {
			return before + root.Name() + " " + word
		}
		return match
	}
	var walk func(*cobra.Command)
	walk = func(command *cobra.Command) {
		command.Example = exampleCommand.ReplaceAllStringFunc(command.Example, rename)
		for _, sub := range command.Commands() {
			walk(sub)
		}
	}
	walk(root)
}

func unlistedOf(parent *cobra.Command) []*cobra.Command {
	return slices.DeleteFunc(slices.Clone(parent.Commands()), func(c *cobra.Command) bool { return c.Annotations[unlistedUnder] == "" })
}

// groupUnlisted moves the unlisted subcommands into groups of their own, below the others.
func groupUnlisted(parent *cobra.Command) {
	for _, command := range unlistedOf(parent) {
		title := command.Annotations[unlistedUnder]
		if !parent.ContainsGroup(title) {
			parent.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
		}
		command.GroupID = title
	}
}

// printUnlistedBelow prints, for each subcommand of command, the Unlisted commands that it has in turn.
func printUnlistedBelow(command *cobra.Command) {
	for _, parent := range command.Commands() {
		unlisted := unlistedOf(parent)
		if len(unlisted) == 0 {
			continue
		}
		table := tabwriter.NewWriter(command.OutOrStdout(), 0, 0, 2, ' ', 0)
		fmt.Fprintf(table, "\nLeft out of \"%s --help\":\n", parent.CommandPath())
		for _, sub := range unlisted {
			fmt.Fprintf(table, "  %s\t%s\n", sub.CommandPath(), sub.Short)
		}
		_ = table.Flush() // Execute reports output that could not be written
	}
}
