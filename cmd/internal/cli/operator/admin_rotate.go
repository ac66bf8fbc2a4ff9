package operator

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

var rotationSteps = map[string]string{
	admin.RotationCheck:      "1/4 checking the servers",
	admin.RotationDistribute: "2/4 distributing a new secret",
	admin.RotationSwitch:     "3/4 switching certificates and stored keys to it",
	admin.RotationRetire:     "4/4 removing the old secret from the secret files",
}

func adminRotate(run *subcommand.Run) *cobra.Command {
	options := admin.RotateOptions{Progress: func(step string, waiting []string) {
		line := rotationSteps[step]
		if len(waiting) > 0 {
			line += "; waiting for " + strings.Join(waiting, ", ")
		}
		run.Notice(line)
	}}
	command := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the secret on all servers",
		Long: `Make a new secret, distribute it to all servers, and revoke the old one. The cluster
keeps serving. Keys, and S3 clients with an earlier ca.pem, keep working through seven
rotations. All servers must be up. After an interruption, run the command again.

Afterwards the old secret gives no access. A rotation does not protect against somebody
who has the old secret and reaches the cluster before it is over: they can fetch the new
one. After a theft, shut them out first, use --new-ca, and renew all keys.`,
		Example: "  dfs admin secret rotate\n  dfs admin secret rotate --new-ca",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			rotation, err := c.RotateSecret(ctx, options)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(rotation)
			}
			return run.PrintLines(describeRotation(rotation))
		}),
	}
	command.Flags().BoolVar(&options.NewCA, "new-ca", false, "after a theft: clients must get the new ca.pem and renewed keys")
	command.Flags().BoolVar(&options.ExpireOldest, "expire-oldest", false, "accept that keys and ca.pem files from before the last seven rotations stop working")
	return command
}

// describeRotation says what has become of everything that depends on the secret.
func describeRotation(r admin.Rotation) []string {
	old := dfs.Fingerprint(r.Old).Short()
	lines := []string{fmt.Sprintf("The secret is rotated: %s is in use on all servers, and %s gives no access any more.", dfs.Fingerprint(r.New).Short(), old)}
	if r.Resumed {
		lines = append(lines, "This has completed an interrupted rotation. If a secret file was stolen since that began, rotate again.")
	}
	clients := "  still valid    keys, S3 credentials, webhooks, off-site archives and ca.pem files; keys and ca.pem last seven rotations"
	stolen := "                 If it was stolen, also run 'dfs admin secret rotate --new-ca' and 'dfs admin key renew --all --now'."
	if r.NewCA {
		clients = "  new CA         give clients the new ca.pem, and keys from 'dfs admin key renew --all --now --secret-file DIR/secret'"
		stolen = "                 Replace S3 credentials and webhook tokens too. Off-site archives stay valid."
	}
	return append(lines,
		clients,
		"  ended          server and DataNode tokens, and copies of the secret file on other machines; update your safe copy from DIR/secret",
		fmt.Sprintf("  older backups  need secret %s, which each server keeps in DIR/secret-history; take a new one with 'dfs admin backup'", old),
		"  not protected  Whoever had the old secret and reached the cluster during the rotation may have the new one.",
		"                 The old secret still opens the keys in older backups, and can pose as the cluster to clients from before.",
		stolen)
}
