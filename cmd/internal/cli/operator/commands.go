package operator

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
)

const (
	exitHelp  = "The exit code is 0 when all is well, 1 when somebody has to look, and 3 when\nnobody answers, so that a cron job can tell."
	staleHelp = "When no NameNode leads for some seconds, any other is asked, whose answer may be\nold; that is said, and the exit code is 1. --stale asks any from the start."
)

// Checks returns the subcommands that report on a cluster.
func Checks(run *verb.Run) []*cobra.Command {
	return []*cobra.Command{statusCommand(run), topCommand(run), nodesCommand(run), fsckCommand(run)}
}

// Tools returns the subcommands that administer a cluster and its users. Version is that of this
// program.
func Tools(run *verb.Run, version string) []*cobra.Command {
	return []*cobra.Command{adminCommand(run), debugCommand(run, version), secretCommand(run), loginCommand(run), logoutCommand(run), whoamiCommand(run)}
}

// operate is With for what an operator does.
func operate(run *verb.Run, f func(ctx context.Context, c *admin.Client, args []string) error, change ...func(*client.Config)) func(*cobra.Command, []string) error {
	return run.With(func(ctx context.Context, c *client.Client, args []string) error { return f(ctx, admin.New(c), args) }, change...)
}

func staleFlag(command *cobra.Command, stale *bool) {
	command.Flags().BoolVar(stale, "stale", false, "ask any NameNode, whose answer may be old, instead of the leader")
}
