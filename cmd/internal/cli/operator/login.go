package operator

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/display"
	"github.com/dfs-go/dfs-go/cmd/internal/cli/subcommand"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

const (
	defaultCluster = "default"
	maxKeyInput    = 4 << 10 // bytes
)

// loginFlags say where the credential of a login comes from; by default, from standard input.
type loginFlags struct {
	oidc      bool          // --oidc: sign in with a browser, and paste the credential
	tokenFile string        // --token-file: exchange this JWT for a credential
	ttl       time.Duration // --ttl; 0 for the default
}

func loginCommand(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:   "login URL",
		Short: "Save a key for a cluster, or sign in",
		Long: `Read a key from standard input, verify it with the NameNode at URL, and save it in
~/.config/dfs/config.yaml with the addresses of all NameNodes. Later commands go to
that cluster. --cluster gives it a name, so that you can be logged in to several.

--oidc first prints a link at which you sign in with your team's provider and get a
credential to paste. --token-file signs in with the JWT of a workload; set DFS_KEY to the
fingerprint of the cluster for this one command. Both give a credential that expires.

Scripts need no login: they set DFS_KEY_FILE or DFS_KEY, and DFS_NAMENODES.`,
		Example: `  dfs login https://host1:8000 < alice.key
  dfs login --cluster lab https://lab1:8000 < lab.key
  dfs login --oidc https://host1:8000
  DFS_KEY=FINGERPRINT dfs login --token-file token.jwt https://host1:8000`,
		Args: cobra.ExactArgs(1),
	}
	var flags loginFlags
	f := command.Flags()
	f.BoolVar(&flags.oidc, "oidc", false, "sign in with a browser, on any machine")
	f.StringVar(&flags.tokenFile, "token-file", "", "sign in with the JWT in `FILE`; - for standard input")
	f.DurationVar(&flags.ttl, "ttl", 0, "how long such a login lasts (default 12h, or the provider's --max-ttl if less)")
	command.MarkFlagsMutuallyExclusive("oidc", "token-file")
	command.RunE = func(command *cobra.Command, args []string) error {
		if f.Changed("token-file") && flags.tokenFile == "" {
			return arguments.Empty("--token-file")
		}
		signsIn := flags.oidc || flags.tokenFile != ""
		if f.Changed("ttl") && (flags.ttl <= 0 || !signsIn) {
			return arguments.Errorf("--ttl must be above zero, and needs --oidc or --token-file")
		}
		return flags.logIn(command.Context(), run, arguments.SplitList(args[0]))
	}
	return command
}

// logIn gets a credential, tries it on the cluster, and saves it as the current login.
func (f *loginFlags) logIn(ctx context.Context, run *subcommand.Run, urls []string) error {
	file, err := subcommand.ReadLogins()
	if err != nil {
		return err
	}
	for i := range urls {
		if !strings.Contains(urls[i], "://") {
			return arguments.Errorf("URL: %.120q has no scheme; write it like https://HOST:8000", urls[i])
		}
		if urls[i], err = arguments.Named("URL", dfs.ParseBaseURL, urls[i]); err != nil {
			return err
		}
	}
	key, err := f.obtain(ctx, run, urls, file.At(urls))
	if err != nil {
		return err
	}
	who, nameNodes, err := tryKey(ctx, run, urls, key)
	if err != nil {
		return err
	}
	previousCluster := file.Current
	file.Current = cmp.Or(run.Cluster, defaultCluster)
	replaced := file.Clusters[file.Current]
	file.Clusters[file.Current] = subcommand.Login{NameNodes: nameNodes, Key: key.Text()}
	if err := file.Write(); err != nil {
		return err
	}
	if replaced.Key != key.Text() {
		mentionReplaced(ctx, run, replaced)
	}
	result := map[string]string{"cluster": file.Current, "id": who.Key.ID}
	until := ""
	if who.Temporary != nil {
		result["expires"] = who.Temporary.Expires.Format(time.RFC3339)
		until = " until " + display.Time(who.Temporary.Expires)
	}
	// DFS_KEY takes precedence over a saved login, and a sign-in with --token-file may have needed it.
	if _, set := arguments.LookupEnv("DFS_KEY"); set && who.Temporary != nil {
		run.Notice("later commands use this login only where DFS_KEY is not set, or with --cluster " + file.Current)
	}
	if run.JSON {
		sameLogin := replaced.Key == key.Text() && slices.Equal(replaced.NameNodes, nameNodes)
		changed := previousCluster != file.Current || !sameLogin
		return run.PrintJSON(subcommand.WithChanged(result, changed))
	}
	return run.Say("logged in to cluster %q as %s%s", file.Current, who.Key.ID, until)
}

// obtain gets the credential as the flags say. saved is an earlier login at these NameNodes, which may tell which CA
// to trust.
func (f *loginFlags) obtain(ctx context.Context, run *subcommand.Run, urls []string, saved subcommand.Login) (credential.Key, error) {
	if f.tokenFile != "" {
		return exchangeToken(ctx, run, urls, saved, f.tokenFile, f.ttl)
	}
	if f.oidc {
		if err := printLoginLink(ctx, run, urls, f.ttl); err != nil {
			return credential.Key{}, err
		}
	}
	return readKey(ctx, run)
}

// readKey parses the first line of standard input that is not blank as a key.
func readKey(ctx context.Context, run *subcommand.Run) (credential.Key, error) {
	var line string
	read := make(chan error, 1)
	// A read cannot be canceled, so it runs in a goroutine, which is left behind if ctx ends first.
	go func() {
		input := bufio.NewReader(io.LimitReader(run.Stdin, maxKeyInput))
		var err error
		for line == "" && err == nil {
			line, err = input.ReadString('\n')
			line = credential.Clean(line)
		}
		read <- err
	}()
	select {
	case <-ctx.Done():
		return credential.Key{}, fmt.Errorf("no key was read from standard input: %w", ctx.Err())
	case err := <-read:
		if err != nil && !errors.Is(err, io.EOF) {
			return credential.Key{}, arguments.Errorf("standard input cannot be read; give the key there: dfs login URL < FILE")
		}
	}
	return arguments.Named("standard input", credential.ParseKey, line)
}

// tryKey makes sure that the cluster accepts the key. It returns the key's identity and the URLs of all NameNodes.
func tryKey(ctx context.Context, run *subcommand.Run, urls []string, key credential.Key) (who admin.Identity, _ []string, _ error) {
	c, err := connect(run, urls, key.Text())
	if err != nil {
		return who, nil, err
	}
	defer c.Close()
	who, err = admin.New(c).Whoami(ctx, admin.Current)
	if err != nil {
		return who, nil, err
	}
	if who.Key == nil {
		return who, nil, dfs.Errorf(dfs.Conflict, "this cluster has no secret, so it uses no keys")
	}
	group, err := admin.New(c).Leader(ctx)
	for _, m := range group.Members {
		if m.URL != "" && !slices.Contains(urls, m.URL) {
			urls = append(urls, m.URL)
		}
	}
	return who, urls, err
}

func logoutCommand(run *subcommand.Run) *cobra.Command {
	command := &cobra.Command{
		Use:     "logout",
		Short:   "Delete the saved key for a cluster",
		Long:    "Delete the key that login saved. The key stays valid until 'dfs admin key rm'.\nA credential from --oidc or --token-file is also ended.",
		Example: "  dfs logout\n  dfs logout --cluster lab",
		Args:    cobra.NoArgs,
	}
	ifExists := subcommand.IfExists(command, "the login")
	command.RunE = func(command *cobra.Command, _ []string) error {
		file, err := subcommand.ReadLogins()
		if err != nil {
			return err
		}
		name := cmp.Or(run.Cluster, file.Current, defaultCluster)
		saved, err := file.Find(name)
		changed, err := subcommand.Removed(err, *ifExists)
		if err != nil {
			return err
		}
		if changed {
			endLogin(command.Context(), run, saved)
			delete(file.Clusters, name)
			if file.Current == name {
				file.Current = ""
			}
			if err := file.Write(); err != nil {
				return err
			}
		}
		if run.JSON {
			return run.PrintJSON(subcommand.WithChanged(map[string]string{"cluster": name}, changed))
		}
		return run.Say("logged out of cluster %q", name)
	}
	return command
}

func whoamiCommand(run *subcommand.Run) *cobra.Command {
	var forS3 bool
	var credentialText string // the credential in use, as rememberCredential finds it in the client's configuration
	rememberCredential := func(config *client.Config) { credentialText = config.Credential }
	command := &cobra.Command{
		Use:     "whoami",
		Short:   "Show your identity and grants",
		Example: "  dfs whoami\n  export $(dfs whoami --s3)",
		Args:    cobra.NoArgs,
		RunE: operate(run, func(ctx context.Context, c *admin.Client, _ []string) error {
			who, err := c.Whoami(ctx, admin.Current)
			switch {
			case err != nil:
				return err
			case forS3:
				return printOwnS3(ctx, run, c, who, credentialText)
			case run.JSON:
				return run.PrintJSON(who)
			case who.Key != nil:
				return printIdentity(run, who)
			case who.Role != "":
				return run.Say("%s: you have the secret of the cluster, and may do everything", who.Role)
			}
			return run.Say("anybody: this cluster asks for no credentials")
		}, rememberCredential),
	}
	command.Flags().BoolVar(&forS3, "s3", false, "print the three AWS variables of a temporary credential: your login's, or for a key a new one for an hour")
	return command
}
