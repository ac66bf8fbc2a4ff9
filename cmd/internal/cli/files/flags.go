package files

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Respell rewrites the arguments of 'dfs find' and 'dfs lock run', whose syntax pflag cannot parse as it is
// typed. It returns those of other subcommands unchanged.
func Respell(root *cobra.Command, args []string) []string {
	command, _, err := root.Find(args)
	if err != nil {
		return args
	}
	switch strings.TrimPrefix(command.CommandPath(), root.Name()+" ") {
	case "find":
		return respellFind(command, slices.Clone(args))
	case "lock run":
		return endFlagsAtCommand(command, slices.Clone(args))
	}
	return args
}

// takesValue tells whether the argument after arg is the value of a flag.
func takesValue(command *cobra.Command, arg string) bool {
	name, long := strings.CutPrefix(arg, "--")
	flag := command.Flag(name)
	return long && flag != nil && flag.NoOptDefVal == ""
}

// isSingleDashLong tells whether arg is a long flag with one dash, like -name. Combinations of the short flags -q
// and -v, like -qv, are not.
func isSingleDashLong(arg string) bool {
	return len(arg) > 2 && arg[0] == '-' && arg[1] != '-' && strings.Trim(arg, "-qv") != ""
}

// respellFind turns -name, !, ( and ) into long flags, and leaves their values alone.
func respellFind(command *cobra.Command, args []string) []string {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		switch arg := args[i]; {
		case arg == "!":
			args[i] = "--not"
		case arg == "(" || arg == ")":
			args[i] = "--" + arg
		case isSingleDashLong(arg):
			args[i] = "-" + arg
		}
		if takesValue(command, args[i]) {
			i++
		}
	}
	return args
}

// endFlagsAtCommand inserts the "--" of "lock run PATH -- COMMAND" where it was left out, so that
// COMMAND keeps its flags.
func endFlagsAtCommand(command *cobra.Command, args []string) []string {
	const operandsBeforeCommand = 3 // "lock", "run" and PATH
	for i, operands := 0, 0; i < len(args) && args[i] != "--"; i++ {
		switch {
		case takesValue(command, args[i]):
			i++
		case len(args[i]) > 1 && args[i][0] == '-': // a flag without a separate value
		case operands == operandsBeforeCommand: // this is COMMAND
			return slices.Insert(args, i, "--")
		default:
			operands++
		}
	}
	return args
}

// count is a flag that takes a decimal number. The integer flags of pflag read 010 as 8.
type count int64

func (n *count) Set(text string) error {
	value, err := strconv.ParseUint(text, 10, 62) // 62 bits fit an int64
	if errors.Is(err, strconv.ErrRange) {
		return errors.New("the number is too large")
	} else if err != nil {
		return errors.New("that is not a number from 0 up")
	}
	*n = count(value)
	return nil
}

func (n *count) String() string { return strconv.FormatInt(int64(*n), 10) }

func (n *count) Type() string { return "number" }

// singleFlag adds a string flag that must not be empty or repeated. A user who repeats such a flag means both
// values, and pflag would silently keep only the last.
func singleFlag(f *pflag.FlagSet, name, shorthand, usage string) *string {
	var value string
	f.FuncP(name, shorthand, usage, func(text string) error {
		switch {
		case text == "":
			return errors.New("it must not be empty")
		case value != "":
			return errors.New("it can be given only once; run the command once for each")
		}
		value = text
		return nil
	})
	return &value
}
