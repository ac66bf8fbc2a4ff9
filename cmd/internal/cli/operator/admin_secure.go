package operator

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const openWarning = "This cluster is OPEN: anyone who can reach it can read, change and delete everything. See docs/security.md."

// warnIfOpen returns a warning line for the end of a status if the cluster is open to everybody. If the cluster
// does not respond, it returns no line and no error.
func warnIfOpen(ctx context.Context, c *admin.Client) []string {
	ctx, cancel := context.WithTimeout(ctx, subcommand.StatusTimeout)
	defer cancel()
	if who, err := c.Whoami(ctx, admin.Stale); err == nil && who.Open() {
		return []string{openWarning}
	}
	return nil
}

// securityChange returns the RunE of a security command with one argument. It calls change with the argument, and
// prints done, a format whose %s is that argument. The client comes first in change so that a method expression fits.
func securityChange(run *subcommand.Run, change func(*admin.Client, context.Context, string) (admin.Change, error), done string) func(*cobra.Command, []string) error {
	return operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		apply := func() (admin.Change, error) { return change(c, ctx, args[0]) }
		result, err := observed(run, securityState(ctx, c), apply)
		return printChange(run, result, err, done, args[0])
	}, subcommand.Unannounced)
}

func adminNode(run *subcommand.Run) *cobra.Command {
	var key string
	var ifExists bool
	allow := &cobra.Command{
		Use:   "allow NODE",
		Short: "Approve the new key of a DataNode",
		Long: `Approve the new key of a DataNode with a known ID, for example after a disk was
replaced. The previous key stops working. 'dfs admin secure status' shows the pending
key, and the log of the DataNode shows its own.`,
		Example: "  dfs admin node allow dn1",
		Args:    cobra.ExactArgs(1),
		RunE: securityChange(run, func(c *admin.Client, ctx context.Context, id string) (admin.Change, error) {
			change, err := c.AllowNode(ctx, id, key)
			if ifExists && dfs.CodeOf(err) == dfs.NotFound {
				return change, checkApproved(ctx, c, id, key, err)
			}
			return change, err
		}, "%s is approved with its new key"),
	}
	allow.Flags().StringVar(&key, "key", "", "`FINGERPRINT` of the key to approve; required when several are pending")
	allow.Flags().BoolVar(&ifExists, "if-exists", false, "succeed if no key is pending, and the DataNode is approved already")
	return subcommand.Family("node", "Approve and lock out the DataNodes of a secured cluster", allow, &cobra.Command{
		Use:   "forget NODE",
		Short: "Lock a DataNode out",
		Long: `Revoke the key of a DataNode. The cluster then rejects it, sends no client to it, and
re-replicates its chunks. If its DataNode token was stolen too, rotate the secret.
'dfs admin forget' removes it from the cluster once it is down.`,
		Example: "  dfs admin node forget dn7",
		Args:    cobra.ExactArgs(1),
		RunE:    securityChange(run, (*admin.Client).RevokeNode, "%s is locked out"),
	})
}

// checkApproved serves --if-exists after AllowNode has found no pending key and returned rejection. It returns nil if
// the DataNode is already enrolled with a key whose fingerprint begins with prefix, and otherwise rejection.
func checkApproved(ctx context.Context, c *admin.Client, id, prefix string, rejection error) error {
	security, err := c.Security(ctx)
	if err != nil {
		return err
	}
	approved := func(n admin.GuardedNode) bool { return n.ID == id && n.Key != "" && strings.HasPrefix(n.Key, prefix) }
	if !slices.ContainsFunc(security.DataNodes, approved) {
		return rejection
	}
	return nil
}

func adminSecret(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("secret", "Rotate the secret of the cluster", adminRotate(run), &cobra.Command{
		Use:   "use NUMBER | FINGERPRINT",
		Short: "Make another secret of the secret file the signing secret",
		Long: `Make another secret of the secret file the signing secret. First append it to the file
on every server and every separate NameNode, and send each NameNode SIGHUP. Keys and
separate DataNodes keep working. On servers, 'dfs admin secret rotate' does all steps.`,
		Example: "  dfs admin secret use 2",
		Args:    cobra.ExactArgs(1),
		RunE:    securityChange(run, (*admin.Client).UseSecret, "secret %s is in use; 'dfs admin secret drop' revokes the previous one"),
	}, &cobra.Command{
		Use:     "drop NUMBER | FINGERPRINT",
		Short:   "Revoke a previous secret",
		Long:    "Revoke a previous secret and all before it, with their DataNode tokens.",
		Example: "  dfs admin secret drop 1",
		Args:    cobra.ExactArgs(1),
		RunE:    securityChange(run, (*admin.Client).DropSecret, "secret %s is dropped; remove its line from the secret files, take a new backup, and if it was stolen run 'dfs admin key renew --all --now'"),
	})
}

func adminSecure(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("secure", "Show how the cluster is secured, or secure an open one", &cobra.Command{
		Use:     "status",
		Short:   "Show the secrets and keys of all daemons, and unauthenticated clients",
		Example: "  dfs admin secure status",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			security, err := c.Security(ctx)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(security)
			}
			return printSecurity(run, security)
		}),
	}, &cobra.Command{
		Use:     "require",
		Short:   "Reject unauthenticated clients permanently",
		Long:    "Reject unauthenticated clients from now on, whatever -insecure says. All\ndaemons must run with -secret-file. This cannot be undone.",
		Example: "  dfs admin secure require",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			change, err := observed(run, securityState(ctx, c), func() (admin.Change, error) { return c.RequireCredentials(ctx) })
			return printChange(run, change, err, "the cluster is secured")
		}, subcommand.Unannounced),
	})
}

func printSecurity(run *subcommand.Run, security admin.Security) error {
	short := func(fingerprint string) string { return dfs.Fingerprint(fingerprint).Short() }
	var notes []string
	anyOpen := false // some NameNode serves everybody
	t := display.NewTable(run.Stdout)
	t.Row("ID", "STATE", "SECRETS OR KEY")
	for _, m := range security.NameNodes {
		var secrets []string
		for _, f := range m.Believed { // the secrets that it accepts
			secrets = append(secrets, short(f))
		}
		t.Row(m.ID, cmp.Or(m.Mode, "unknown"), strings.Join(secrets, " "))
		if m.Problem != "" {
			notes = append(notes, fmt.Sprintf("%s cannot be queried: %s", m.ID, m.Problem))
		}
		if len(m.Unchecked) > 0 {
			notes = append(notes, fmt.Sprintf("%s has served clients without credentials in the last ten minutes: %s", m.ID, strings.Join(m.Unchecked, ", ")))
		}
		if dfs.Mode(m.Mode).IsOpen() {
			anyOpen = true
		}
	}
	for _, n := range security.DataNodes {
		t.Row(n.ID, enrolmentOf(n), short(n.Key))
		for _, key := range n.Waiting {
			notes = append(notes, fmt.Sprintf("key %s is waiting for approval as %s: dfs admin node allow %[2]s --key %[1]s", short(key), n.ID))
		}
	}
	if security.EncryptTraffic {
		notes = append(notes, "Chunk traffic is encrypted: DataNodes refuse plain HTTP.")
	}
	var verdict string
	switch {
	case security.Required:
		verdict = "This cluster is secured, with secret " + short(security.Secret) + "."
	case anyOpen:
		verdict = openWarning
	case security.Secret != "":
		verdict = "The NameNodes require credentials; 'dfs admin secure require' makes that permanent."
	default:
		verdict = "This cluster has no secret, and serves only its own machine."
	}
	return cmp.Or(t.Flush(), run.PrintLines(append(notes, verdict)))
}

func enrolmentOf(n admin.GuardedNode) string {
	switch {
	case n.LockedOut:
		return "locked out"
	case n.Key == "":
		return "not enrolled"
	}
	return "enrolled"
}
