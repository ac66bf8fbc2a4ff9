package operator

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

func adminOIDC(run *subcommand.Run) *cobra.Command {
	return subcommand.Family("oidc", "Let people and workloads sign in with an OpenID Connect provider",
		oidcSet(run), oidcGrant(run), oidcRevoke(run), oidcList(run), oidcRemove(run), oidcCheck(run))
}

func readJWT(ctx context.Context, run *subcommand.Run, name string) (string, error) {
	text, err := run.ReadText(ctx, name, dfs.MaxJWT)
	return credential.Clean(text), err
}

func oidcSet(run *subcommand.Run) *cobra.Command {
	var p admin.Provider
	command := &cobra.Command{
		Use:   "set NAME --issuer URL (--client-id ID | --audience AUDIENCE)",
		Short: "Add a provider, or replace its settings",
		Long: `Add a provider: with --client-id for people, with --audience for the tokens of workloads.
Its users get keys named NAME.USER. Nobody can sign in before 'dfs admin oidc grant'.

Setting it again replaces all its settings, also the client secret, and keeps its rules.
See docs/sign-in.md.`,
		Example: `  dfs admin oidc set corp --issuer https://id.example.com --client-id dfs --client-secret-file secret.txt
  dfs admin oidc set k8s --issuer https://kubernetes.default.svc --audience dfs --jwks-file jwks.json`,
		Args: cobra.ExactArgs(1),
	}
	f := command.Flags()
	f.StringVar(&p.Issuer, "issuer", "", "the provider's `URL`, exactly as in the claim iss")
	f.StringVar(&p.ClientID, "client-id", "", "the `ID` under which the dashboard is registered there")
	f.StringVar(&p.Audience, "audience", "", "the `AUDIENCE` that the tokens of workloads must have")
	f.String("client-secret-file", "", "`FILE` with the client secret; - for standard input")
	f.String("ca-file", "", "`FILE` with the provider's CA in PEM, in place of the system's")
	f.String("jwks-file", "", "`FILE` with the signing keys for --audience, which are then not fetched")
	f.StringArrayVar(&p.Scopes, "scope", nil, "a `SCOPE` to ask for besides openid and profile; may be repeated")
	f.StringVar(&p.NameClaim, "name-claim", "", "the `CLAIM` that names a user (default preferred_username; sub with --audience)")
	f.StringVar(&p.GroupsClaim, "groups-claim", "groups", "the `CLAIM` with a user's groups; dots lead into nested objects")
	f.DurationVar(&p.MaxTTL, "max-ttl", 12*time.Hour, "the longest life of a credential, up to 90 days")
	f.BoolVar(&p.TrustEmail, "trust-email", false, "let the claim email count without email_verified; only if users cannot choose their address")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) (err error) {
		forPeople, forWorkloads := p.ClientID != "", p.Audience != ""
		if p.Issuer == "" || forPeople == forWorkloads { // both, or neither
			return arguments.Errorf("give --issuer, and either --client-id for people or --audience for workloads")
		}
		if p.MaxTTL <= 0 {
			return arguments.Errorf("--max-ttl must be above zero, like 12h")
		}
		// Read the file that each of these flags names into its field of the provider.
		fields := map[string]*string{"client-secret-file": &p.ClientSecret, "ca-file": &p.CA, "jwks-file": &p.JWKS}
		for flag, field := range fields {
			if !f.Changed(flag) {
				continue
			}
			name := f.Lookup(flag).Value.String()
			if name == "" {
				return arguments.Empty("--" + flag)
			}
			read := run.ReadText
			if field == &p.JWKS {
				read = run.ReadJSON
			}
			if *field, err = read(ctx, name, dfs.MaxProviderFile); err != nil {
				return err
			}
		}
		p.Name = args[0]
		p.ClientSecret = credential.Clean(p.ClientSecret)
		change, err := c.SetProvider(ctx, p)
		return printChange(run, change, err, "provider %s is set", p.Name)
	})
	return command
}

// ruleCommand adds the flags, the argument checks and RunE to a command that changes a rule of a provider.
func ruleCommand(run *subcommand.Run, command *cobra.Command, change func(ctx context.Context, c *admin.Client, provider string, rule admin.Rule) error) *cobra.Command {
	var rule admin.Rule
	command.Flags().StringVar(&rule.Group, "group", "", "the `GROUP`, exactly as the provider names it")
	command.Flags().StringVar(&rule.Subject, "subject", "", "a `PATTERN` for the claim sub, in which * stands for any text")
	command.Args = cobra.MinimumNArgs(2)
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		if (rule.Group == "") == (rule.Subject == "") { // both, or neither
			return arguments.Errorf("give either --group or --subject")
		}
		// checkKey serves for the name of a provider too, which begins the names of its users' keys.
		if err := cmp.Or(checkKey(args), checkSeparate(args[1:])); err != nil {
			return err
		}
		rule.Grants = args[1:]
		return change(ctx, c, args[0], rule)
	})
	return command
}

// ruleTarget names the group or the subjects of a rule, for a message.
func ruleTarget(rule admin.Rule) string {
	if rule.Group != "" {
		return "group " + rule.Group
	}
	return "subject " + rule.Subject
}

func oidcGrant(run *subcommand.Run) *cobra.Command {
	return ruleCommand(run, &cobra.Command{
		Use:   "grant NAME (--group GROUP | --subject PATTERN) GRANT...",
		Short: "Give grants to a group or to subjects of a provider",
		Long: `Give grants to a group or to subjects of a provider. A user has those of all rules that match.
{user} in a path is the name of the user's key. A group that no rule has named before counts
from each user's next login.

` + grantsHelp,
		Example: `  dfs admin oidc grant corp --group staff 'write:/home/{user}' read:/pub
  dfs admin oidc grant k8s --subject 'system:serviceaccount:logs:*' write:/s3/logs`,
	}, func(ctx context.Context, c *admin.Client, provider string, rule admin.Rule) error {
		change, err := observed(run, rulesState(ctx, c, provider), func() (admin.Change, error) { return c.GrantRule(ctx, provider, rule) })
		return printChange(run, change, err, "%s has %s", ruleTarget(rule), strings.Join(rule.Grants, " "))
	})
}

func oidcRevoke(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "revoke NAME (--group GROUP | --subject PATTERN) GRANT...",
		Short:   "Take grants from a group or from subjects, at once",
		Example: "  dfs admin oidc revoke corp --group staff read:/pub",
	}
	ifExists := subcommand.IfExists(command, "the provider or a grant")
	return ruleCommand(run, command, func(ctx context.Context, c *admin.Client, provider string, rule admin.Rule) error {
		change, err := revokeHeld(rule.Grants, *ifExists, func(grants []string) (admin.Change, error) {
			return c.RevokeRule(ctx, provider, admin.Rule{Group: rule.Group, Subject: rule.Subject, Grants: grants})
		})
		return printRemoval(run, change, err, *ifExists, "%s has lost %s", ruleTarget(rule), strings.Join(rule.Grants, " "))
	})
}

func oidcList(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "ls",
		Short:   "List the providers with their rules",
		Example: "  dfs admin oidc ls",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			all, err := c.Providers(ctx)
			if err != nil {
				return err
			}
			if run.JSON {
				return run.PrintJSON(map[string][]admin.Provider{"providers": all})
			}
			return printProviders(run, all)
		}),
	}
}

func printProviders(run *subcommand.Run, all []admin.Provider) error {
	var notes []string
	t := display.NewTable(run.Stdout)
	t.Row("PROVIDER", "ISSUER", "CLIENT ID", "AUDIENCE", "MAX TTL")
	for _, p := range all {
		t.Row(p.Name, p.Issuer, p.ClientID, p.Audience, p.MaxTTL.String())
		for _, rule := range p.Rules {
			notes = append(notes, p.Name+": "+ruleTarget(rule)+" has "+strings.Join(rule.Grants, " "))
		}
		if p.TrustEmail {
			notes = append(notes, p.Name+": addresses count without the claim email_verified")
		}
		if len(p.Rules) == 0 {
			notes = append(notes, p.Name+": there are no rules, so nobody can sign in")
		}
		if p.Problem != "" {
			notes = append(notes, p.Problem)
		}
	}
	return cmp.Or(t.Flush(), run.PrintLines(notes))
}

func oidcRemove(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "rm NAME",
		Short:   "Remove a provider and its rules, and end its users' credentials",
		Long:    "Remove a provider and its rules, and end its users' credentials. Their files stay. So do\ntheir keys, without grants, until 'dfs admin key rm'.",
		Example: "  dfs admin oidc rm corp",
		Args:    cobra.ExactArgs(1),
	}
	ifExists := subcommand.IfExists(command, "the provider")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		change, err := c.RemoveProvider(ctx, args[0])
		return printRemoval(run, change, err, *ifExists, "provider %s is removed", args[0])
	}, subcommand.Unannounced)
	return command
}

func oidcCheck(run *subcommand.Run) *cobra.Command {
	return &cobra.Command{
		Use:     "check NAME",
		Short:   "Show the claims and grants of a token, or why it fails",
		Long:    "Read a JWT from standard input, and show what a login with it would give, or why it would\nfail. Nothing is created.",
		Example: "  dfs admin oidc check k8s < /var/run/secrets/dfs/token",
		Args:    cobra.ExactArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			token, err := readJWT(ctx, run, "-")
			if err != nil {
				return err
			}
			check, err := c.CheckToken(ctx, args[0], token)
			if err != nil {
				return err
			}
			if err := printCheck(run, check); err != nil {
				return err
			}
			if check.Problem == "" {
				return nil
			}
			if run.JSON { // the object includes the problem
				return subcommand.ErrReported
			}
			return dfs.Errorf(dfs.Forbidden, "%s", check.Problem)
		}),
	}
}

func printCheck(run *subcommand.Run, check admin.TokenCheck) error {
	if run.JSON {
		return run.PrintJSON(check)
	}
	if len(check.Claims) == 0 {
		return nil
	}
	t := display.NewTable(run.Stdout)
	t.Row("claims", string(check.Claims))
	if check.Problem == "" {
		t.Row("key", check.Key)
		t.Row("groups", strings.Join(check.Groups, " "))
		t.Row("grants", strings.Join(check.Grants, " "))
	}
	return t.Flush()
}
