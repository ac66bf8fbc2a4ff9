package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
)

const (
	maxTokenLife  = 30 * 24 * time.Hour
	tokenIDLength = 16 // characters; an argument of another length is a whole token
)

func adminToken(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "token",
		Short: "Print a token for 'dfs server --join'",
		Long: `Print a token for 'dfs server --join'. Any number of machines can join with it until
it expires. It gives them the secret of the cluster, so keep it as private as that.
Making one needs the secret too, as on a server; a key with admin is not enough.`,
		Example: "  dfs admin token\n  dfs admin token --ttl 10m > join-token",
		Args:    cobra.NoArgs,
	}
	life := command.Flags().Duration("ttl", time.Hour, "how long the token is valid, up to 30d")
	create := operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
		token, err := c.AddToken(ctx, *life)
		if err != nil {
			return err
		}
		if run.JSON {
			return run.PrintJSON(token)
		}
		run.Notice(fmt.Sprintf("token %s is valid until %s", token.ID, token.Expires.Format(time.RFC3339)))
		return run.Say("%s", token.Text)
	})
	command.RunE = func(command *cobra.Command, args []string) error {
		if *life < time.Second || *life > maxTokenLife {
			return arguments.Errorf("--ttl is %s and must be from 1s to 30d", *life)
		}
		// Only the secret can make a token. The env file of a server sets both a key and the secret file, and the
		// key would take precedence, so choose the secret file here.
		file := arguments.EnvOr(arguments.SecretFileVariable, "")
		chosenByFlag := run.SecretFile != "" || run.Cluster != ""
		if file != "" && !chosenByFlag {
			if _, err := credential.ReadSecrets(file); err == nil {
				run.SecretFile = file
			}
		}
		if err := run.MakeOutputPrivate(); err != nil {
			return err
		}
		return create(command, args)
	}
	command.AddCommand(tokenList(run), tokenRevoke(run))
	return command
}

func tokenList(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Short:   "List the tokens that are valid",
		Example: "  dfs admin token ls",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			tokens, err := c.Tokens(ctx)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string][]admin.Token{"tokens": tokens})
			}
			t := display.NewTable(run.Stdout)
			t.Row("ID", "EXPIRES")
			for _, token := range tokens {
				t.Row(token.ID, token.Expires.Format(time.RFC3339))
			}
			return t.Flush()
		}),
	}
}

func tokenRevoke(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "revoke ID | TOKEN",
		Short:   "Revoke a token",
		Long:    "Revoke a token. Servers that have joined with it stay in the cluster.",
		Example: "  dfs admin token revoke \"$(cat /var/lib/dfs/join-token)\"",
		Args:    cobra.ExactArgs(1),
	}
	ifExists := subcommand.IfExists(command, "the token")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		id := args[0]
		if len(id) != tokenIDLength {
			token, err := credential.ParseToken(id)
			if err != nil {
				return arguments.Errorf("the argument is neither an ID from 'dfs admin token ls' nor a token: %s", err)
			}
			id = token.Secret.Hash().Short() // the ID of a token is a hash of its secret
		}
		changed, err := subcommand.Removed(c.RevokeToken(ctx, id), *ifExists)
		if err != nil {
			return err
		}
		return run.Show(subcommand.WithChanged(map[string]string{"id": id}, changed), "token %s is revoked", id)
	})
	return command
}
