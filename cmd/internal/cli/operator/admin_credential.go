package operator

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

func keyPolicy(run *subcommand.Run) *cobra.Command {
	var buckets string
	var remove bool
	command := &cobra.Command{
		Use:     "policy NAME [FILE | --remove]",
		Short:   "Show, set or remove the S3 policy of a key",
		Long:    "Show the policy of a key, or replace it with the JSON in FILE (- for standard input).\nWhat it allows adds to the grants; what it denies is refused in every protocol.",
		Example: "  dfs admin key policy app readwrite.json\n  dfs admin key policy app",
		Args:    cobra.RangeArgs(1, 2),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			if err := checkKey(args[:1]); err != nil {
				return err
			}
			switch {
			case remove && len(args) == 2:
				return arguments.Errorf("name a FILE or use --remove, not both")
			case remove:
				change, err := c.ImportKey(ctx, admin.KeyImport{ID: args[0], Policy: new("")})
				return printChange(run, change, err, "key %s has no policy", args[0])
			case len(args) == 1: // only show it; with a FILE, it is set below
				return printPolicy(ctx, run, c, args[0])
			}
			text, err := run.ReadDecoded(ctx, args[1], iam.MaxKeyPolicy)
			if err != nil {
				return err
			}
			// This also refuses an empty file, which would remove the present policy and so lift what that denies.
			if err := iam.CheckNewKeyPolicy(text); err != nil {
				return err
			}
			if buckets, err = bucketsDir(ctx, c, buckets); err != nil {
				return err
			}
			change, err := c.ImportKey(ctx, admin.KeyImport{ID: args[0], Buckets: buckets, Policy: new(text)})
			return printChange(run, change, err, "key %s has the policy, for the buckets in %s", args[0], buckets)
		}, subcommand.Unannounced),
	}
	command.Flags().BoolVar(&remove, "remove", false, "remove the policy")
	bucketsFlag(command, &buckets)
	return command
}

func printPolicy(ctx context.Context, run *subcommand.Run, c *admin.Client, name string) error {
	policy, buckets, err := c.KeyPolicy(ctx, name)
	switch {
	case err != nil:
		return err
	case run.JSON:
		return run.PrintJSON(map[string]string{"policy": policy, "buckets": buckets})
	case policy == "":
		return dfs.Errorf(dfs.NotFound, "key %s has no policy", name)
	}
	_, err = fmt.Fprintf(run.Stdout, "%s\n", bytes.TrimSpace([]byte(policy)))
	return err
}

func adminCredential(run *subcommand.Run) *cobra.Command {
	var temporary bool
	list := &cobra.Command{
		Use:     "ls",
		Short:   "List the imported S3 credentials, without their secrets",
		Example: "  dfs admin credential ls\n  dfs admin credential ls --temporary",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			if temporary {
				return listTemporary(ctx, run, c)
			}
			all, err := c.Credentials(ctx)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string][]admin.Credential{"credentials": all})
			}
			return printCredentials(run, all)
		}),
	}
	list.Flags().BoolVar(&temporary, "temporary", false, "list logins and the credentials of STS instead; users see their own")
	return subcommand.Family("credential", "List and remove imported and temporary credentials", list, credentialRemove(run))
}

func credentialRemove(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "rm ACCESS_KEY_ID",
		Short:   "Remove an imported or a temporary credential",
		Long:    "Remove a credential. It stops working at once; its key stays. Users may remove their own\ntemporary credentials.",
		Example: "  dfs admin credential rm AKIAEXAMPLE",
		Args:    cobra.ExactArgs(1),
	}
	ifExists := subcommand.IfExists(command, "the credential")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		change, err := removeCredential(ctx, c, args[0])
		return printRemoval(run, change, err, *ifExists, "credential %s is removed", args[0])
	}, subcommand.Unannounced)
	return command
}

func printCredentials(run *subcommand.Run, all []admin.Credential) error {
	var notes []string
	t := display.NewTable(run.Stdout)
	t.Row("ACCESS KEY ID", "KEY", "SESSION POLICY", "EXPIRES")
	for _, c := range all {
		session, expires := "", ""
		if c.SessionPolicy {
			session = "yes"
		}
		if !c.Expires.IsZero() {
			expires = c.Expires.Format(time.RFC3339)
		}
		t.Row(c.ID, c.Key, session, expires)
		if c.Lost {
			notes = append(notes, c.ID+" does not work since the secret was lost: import it again")
		}
	}
	return cmp.Or(t.Flush(), run.PrintLines(notes))
}
