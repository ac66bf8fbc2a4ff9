package operator

import (
	"cmp"
	"encoding/pem"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file implements 'dfs secret', for clusters of separate daemons. The secret file holds the cluster's secrets,
// from which its CAs derive. The DataNode token (a "join") lets a DataNode enroll without the rights of the secret.

func secretCommand(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("secret", "Create the secret of a cluster and its DataNode token", &cobra.Command{
		Use:   "new",
		Short: "Print a new secret",
		Long: `Print a new secret. Copy it to every NameNode, and start each with -secret-file.
Whoever can read it is the operator. A file that it is printed into gets mode 0600.`,
		Example: "  dfs secret new > /etc/dfs/secret",
		Args:    cobra.NoArgs,
		RunE:    func(*cobra.Command, []string) error { return printPrivate(run, credential.NewSecret().Text()) },
	}, &cobra.Command{
		Use:   "join",
		Short: "Print the DataNode token, for machines with only a DataNode",
		Long: `Print the DataNode token. A DataNode takes it as -secret-file. It does not give the rights
of a NameNode or of the operator.`,
		Example: "  dfs secret join > join",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secrets, err := readSecrets(run)
			if err != nil {
				return err
			}
			var lines []string
			for _, join := range secrets.Joins {
				lines = append(lines, join.Text())
			}
			return printPrivate(run, strings.Join(lines, "\n"))
		},
	}, secretShow(run), secretShare(run))
}

func readSecrets(run *subcommand.Run) (credential.Secrets, error) {
	name := cmp.Or(run.SecretFile, arguments.EnvOr(arguments.SecretFileVariable, subcommand.UsualSecretFile))
	if name == "" {
		return credential.Secrets{}, arguments.Empty("$" + arguments.SecretFileVariable)
	}
	return credential.ReadSecrets(name)
}

func secretShow(run *subcommand.Run) *cobra.Command {
	var ca bool
	command := &cobra.Command{
		Use:     "show",
		Short:   "Print the fingerprints of the secret file, or its CAs",
		Long:    "Print the fingerprint of each secret in the secret file. Fingerprints are public.",
		Example: "  dfs secret show --fingerprint\n  dfs secret show --ca > ca.pem",
		Args:    cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			secrets, err := readSecrets(run)
			switch {
			case err != nil:
				return err
			case ca:
				return printCAs(run, secrets.All)
			case run.JSON:
				return run.PrintJSON(map[string][]dfs.Fingerprint{"fingerprints": secrets.Fingerprints()})
			}
			for _, f := range secrets.Fingerprints() {
				if err := run.Say("%s", f); err != nil {
					return err
				}
			}
			return nil
		},
	}
	command.Flags().Bool("fingerprint", true, "print fingerprints")
	command.Flags().BoolVar(&ca, "ca", false, "print the certificates of the CAs, for curl and browsers")
	command.MarkFlagsMutuallyExclusive("fingerprint", "ca")
	return command
}

func printCAs(run *subcommand.Run, secrets []credential.Secret) error {
	if len(secrets) == 0 {
		return dfs.Errorf(dfs.Invalid, "a DataNode token has no CA; run this on a NameNode")
	}
	for _, secret := range secrets {
		der, err := secret.Endorse(secret) // a secret that endorses itself gives its root certificate
		if err != nil {
			return err
		}
		if err := pem.Encode(run.Stdout, &pem.Block{Type: "CERTIFICATE", Bytes: der}); err != nil {
			return err
		}
	}
	return nil
}

func printPrivate(run *subcommand.Run, text string) error {
	if err := run.MakeOutputPrivate(); err != nil {
		return err
	}
	_, err := fmt.Fprintln(run.Stdout, text)
	return err
}
