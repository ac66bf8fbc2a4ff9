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

// verbs makes the commands of one run.
type verbs struct {
	*verb.Run
	version string // of this program, for a debug bundle
}

// Checks returns the verbs that tell how a cluster is.
func Checks(r *verb.Run) []*cobra.Command {
	v := &verbs{Run: r}
	return []*cobra.Command{v.status(), v.top(), v.nodes(), v.fsck()}
}

// Tools returns the verbs that look after a cluster and after who may use it. Version is
// that of this program.
func Tools(r *verb.Run, version string) []*cobra.Command {
	v := &verbs{Run: r, version: version}
	return []*cobra.Command{v.admin(), v.debug(), v.secret(), v.login(), v.logout(), v.whoami()}
}

// operate is With for what an operator does.
func (v *verbs) operate(f func(ctx context.Context, c *admin.Client, args []string) error, change ...func(*client.Config)) func(*cobra.Command, []string) error {
	return v.With(func(ctx context.Context, c *client.Client, args []string) error { return f(ctx, admin.New(c), args) }, change...)
}

func staleFlag(command *cobra.Command, stale *bool) {
	command.Flags().BoolVar(stale, "stale", false, "ask any NameNode, whose answer may be old, instead of the leader")
}
