package operator

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
)

const (
	exitHelp  = "The exit code is 0 if all is well, 1 if something needs attention, and 3 if no\nNameNode responds."
	staleHelp = "If there is no leader for a few seconds, the command reads from a follower, warns\nthat the result may be stale, and exits 1. --stale reads from any NameNode at once."
)

// Checks returns the subcommands that report on a cluster.
func Checks(run *subcommand.Run) []*cobra.Command {
	return []*cobra.Command{statusCommand(run), topCommand(run), subcommand.Unlisted(subcommand.SeparateDaemons, nodesCommand(run)), fsckCommand(run)}
}

// Tools returns the subcommands that administer a cluster and its users. Version is that of this
// program.
func Tools(run *subcommand.Run, version string) []*cobra.Command {
	return []*cobra.Command{adminCommand(run), debugCommand(run, version), subcommand.Unlisted(subcommand.SeparateDaemons, secretCommand(run)), encryptionCommand(run), loginCommand(run), logoutCommand(run), whoamiCommand(run)}
}

// operate returns the RunE of a subcommand that needs an admin.Client: it makes the client, calls f, and closes the
// client. The functions in change may adjust the client's configuration, as for Run.With.
func operate(run *subcommand.Run, f func(ctx context.Context, c *admin.Client, args []string) error, change ...func(*client.Config)) func(*cobra.Command, []string) error {
	return run.With(func(ctx context.Context, c *client.Client, args []string) error { return f(ctx, admin.New(c), args) }, change...)
}

func staleFlag(command *cobra.Command, stale *bool) {
	command.Flags().BoolVar(stale, "stale", false, "read from any NameNode instead of the leader; the result may be stale")
}
