package operator

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/arguments"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/inquiry"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/verb"
	"github.com/dfs-go/dfs-go/cmd/internal/keyimport"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// credentialsAtOnce is how many one request may bring.
const credentialsAtOnce = 4

func bucketsFlag(command *cobra.Command, dir *string) {
	command.Flags().StringVar(dir, "buckets", dfs.BucketsDir, "`DIRECTORY` of the buckets that policies name, as the gateway serves it")
}

// keyImporter is one run of 'dfs admin key import'.
type keyImporter struct {
	run     *verb.Run
	grants  []string
	buckets string
	dryRun  bool
	failed  bool
}

func keyImport(run *verb.Run) *cobra.Command {
	m := &keyImporter{run: run}
	command := &cobra.Command{
		Use:   "import [FILE]",
		Short: "Import S3 access key pairs, or the users and policies of MinIO",
		Long: `Import S3 credentials from FILE or standard input. They work in S3 only.

Each line is ACCESS_KEY_ID SECRET [KEY]. The pair then stands for KEY, by default the
key named like the ID. A missing key is created, with the grants of --grant.
Spaces, commas or semicolons separate the fields, which may be in quotes. A first
line of column titles is skipped.

FILE may also be the archive of 'mc admin cluster iam export'. Users become keys with
their own and their groups' policies, and service accounts become credentials of
those. What cannot be represented is skipped and reported, and the exit code is 1.

An import can be repeated, removes nothing, and prints no secret.`,
		Example: "  dfs admin key import --grant write:/s3/photos < pairs.txt\n  dfs admin key import --dry-run myminio-iam-info.zip",
		Args:    cobra.MaximumNArgs(1),
		RunE: operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
			_, bad := arguments.Named("--buckets", dfs.ParsePath, m.buckets)
			if err := cmp.Or(bad, checkKey(append([]string{"any"}, m.grants...)), checkSeparate(m.grants)); err != nil {
				return err
			}
			data, err := run.ReadInput(ctx, append(args, "-")[0], keyimport.MaxInput)
			if err != nil {
				return err
			}
			return m.importAll(ctx, c, data)
		}),
	}
	command.Flags().StringArrayVar(&m.grants, "grant", nil, "a `GRANT` for each key that is created; may be repeated")
	command.Flags().BoolVar(&m.dryRun, "dry-run", false, "show what would be imported, and change nothing")
	bucketsFlag(command, &m.buckets)
	return command
}

func (m *keyImporter) importAll(ctx context.Context, c *admin.Client, data []byte) error {
	users, skipped, err := keyimport.Read(data)
	if err != nil {
		return err
	}
	keys, err := c.Keys(ctx)
	if err != nil {
		return err
	}
	credentials, err := c.Credentials(ctx)
	if err != nil {
		return err
	}
	standsFor := make(map[string]string)
	for _, credential := range credentials {
		standsFor[credential.ID] = credential.Key
	}
	for _, user := range users {
		exists := slices.ContainsFunc(keys, func(k admin.Key) bool { return k.ID == user.Key })
		if reason := obstacle(user, exists, standsFor); reason != "" {
			skipped = append(skipped, keyimport.Skipped{Name: cmp.Or(user.Own, user.Key), Reason: reason, Fault: true})
		} else if err := m.importUser(ctx, c, user, exists); err != nil {
			return fmt.Errorf("key %s: %w", user.Key, err)
		}
	}
	for _, s := range skipped {
		m.failed = m.failed || s.Fault
		line := map[string]string{"action": "skip", "name": s.Name, "reason": s.Reason}
		if err := m.run.Show(verb.WithChanged(line, false), "skip %s: %s", display.Line(s.Name), display.Line(s.Reason)); err != nil {
			return err
		}
	}
	if m.dryRun {
		m.run.Notice("this was a dry run: nothing has changed")
	}
	if m.failed {
		return verb.ErrReported
	}
	return nil
}

// obstacle says why a user would get what is somebody else's, or "".
func obstacle(user keyimport.User, exists bool, standsFor map[string]string) string {
	if user.Own != "" && exists && standsFor[user.Own] != user.Key {
		return fmt.Sprintf("there is a key %s that was not imported for it; remove that key, or import the user's pair for it first", user.Key)
	}
	for _, credential := range user.Credentials {
		if other := standsFor[credential.ID]; other != "" && other != user.Key {
			return fmt.Sprintf("the access key ID %s stands for key %s", credential.ID, other)
		}
	}
	return ""
}

func (m *keyImporter) importUser(ctx context.Context, c *admin.Client, user keyimport.User, exists bool) error {
	changed := false
	for some := range slices.Chunk(user.Credentials, credentialsAtOnce) {
		if m.dryRun {
			break
		}
		change, err := c.ImportKey(ctx, admin.KeyImport{ID: user.Key, Create: true, Grants: m.grants, Buckets: m.buckets, Policy: user.Policy, Credentials: some})
		if err != nil {
			return err
		}
		changed = changed || !change.Unchanged
	}
	action, ids, hasPolicy := "create", []string{}, user.Policy != nil && *user.Policy != ""
	for _, credential := range user.Credentials {
		ids = append(ids, credential.ID)
	}
	note := ""
	switch {
	case exists && len(m.grants) > 0:
		action, note = "update", "; its grants stay as they are"
	case exists:
		action = "update"
	case !hasPolicy && len(m.grants) == 0:
		note = "; it may do nothing until it gets a grant or a policy"
	}
	if hasPolicy {
		note = ", and a policy" + note
	}
	line := map[string]any{"action": action, "name": user.Key, "credentials": ids, "policy": hasPolicy}
	return m.run.Show(verb.WithChanged(line, changed), "%s key %s with the credentials %v%s", action, user.Key, ids, note)
}

func keyPolicy(run *verb.Run) *cobra.Command {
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
			case len(args) == 1:
				return printPolicy(ctx, run, c, args[0])
			}
			text, err := run.ReadInput(ctx, args[1], iam.MaxKeyPolicy)
			if err == nil {
				_, err = iam.ParseKeyPolicy(string(text)) // an empty file must not remove a deny
			}
			if err != nil {
				return err
			}
			change, err := c.ImportKey(ctx, admin.KeyImport{ID: args[0], Buckets: buckets, Policy: new(string(text))})
			return printChange(run, change, err, "key %s has the policy, for the buckets in %s", args[0], buckets)
		}, inquiry.Unannounced),
	}
	command.Flags().BoolVar(&remove, "remove", false, "remove the policy")
	bucketsFlag(command, &buckets)
	return command
}

func printPolicy(ctx context.Context, run *verb.Run, c *admin.Client, name string) error {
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

func adminCredential(run *verb.Run) *cobra.Command {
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
	return verb.Family("credential", "List and remove imported and temporary credentials", list, credentialRemove(run))
}

func credentialRemove(run *verb.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "rm ACCESS_KEY_ID",
		Short:   "Remove an imported or a temporary credential",
		Long:    "Remove a credential. It stops working at once; its key stays. Users may remove their own\ntemporary credentials.",
		Example: "  dfs admin credential rm AKIAEXAMPLE",
		Args:    cobra.ExactArgs(1),
	}
	ifExists := verb.IfExists(command, "the credential")
	command.RunE = operate(run, func(ctx context.Context, c *admin.Client, args []string) error {
		change, err := removeCredential(ctx, c, args[0])
		return printRemoval(run, change, err, *ifExists, "credential %s is removed", args[0])
	}, inquiry.Unannounced)
	return command
}

func printCredentials(run *verb.Run, all []admin.Credential) error {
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
		if t.Row(c.ID, c.Key, session, expires); c.Lost {
			notes = append(notes, c.ID+" does not work since the secret was lost: import it again")
		}
	}
	return cmp.Or(t.Flush(), run.PrintLines(notes))
}
