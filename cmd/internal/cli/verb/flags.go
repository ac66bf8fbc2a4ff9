package verb

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
)

// AdaptFlags makes every duration flag of a command and its subcommands read what
// arguments.ParseDuration reads. Run.Execute calls it.
func AdaptFlags(command *cobra.Command) {
	adapt := func(flag *pflag.Flag) {
		duration, ok := arguments.AsDuration(flag.Value)
		if !ok {
			return
		}
		flag.Value = duration
		if flag.DefValue == "0s" { // the help shows no default of 0
			flag.DefValue = "0"
		}
	}
	command.Flags().VisitAll(adapt)
	command.PersistentFlags().VisitAll(adapt)
	for _, subcommand := range command.Commands() {
		AdaptFlags(subcommand)
	}
}
