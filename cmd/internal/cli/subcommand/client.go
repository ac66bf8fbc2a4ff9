package subcommand

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/internal/arguments"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Where a credential is looked for, besides flags and logins.
const (
	keyVariable     = "DFS_KEY"
	KeyFileVariable = "DFS_KEY_FILE"
	UsualSecretFile = "/etc/dfs/secret"
)

// stallTimeoutVariable sets client.Config.StallTimeout.
const stallTimeoutVariable = "DFS_STALL_TIMEOUT"

// With returns the RunE of a subcommand: it makes a client, calls f with it, and closes it. The functions in
// change may adjust the client's configuration.
func (r *Run) With(f func(ctx context.Context, c *client.Client, args []string) error, change ...func(*client.Config)) func(*cobra.Command, []string) error {
	return func(command *cobra.Command, args []string) error {
		c, err := r.Client(change...)
		if err != nil {
			return err
		}
		defer c.Close()
		ctx := command.Context()
		if r.Verbose {
			var trace string
			ctx, trace = client.WithTrace(ctx)
			r.printError("trace ID " + trace)
		}
		err = f(ctx, c, args)
		if err == nil || errors.Is(err, ErrReported) {
			r.remember(ctx, c) // caches the addresses of the NameNodes for later runs
		}
		return err
	}
}

// Client makes a client from the global flags, the environment and the saved logins. The functions in change may
// adjust its configuration. The caller must close the client.
func (r *Run) Client(change ...func(*client.Config)) (*client.Client, error) {
	if r.Timeout <= 0 {
		return nil, arguments.Errorf("--timeout must be above zero, like 60s")
	}
	config, err := r.destination()
	if err != nil {
		return nil, arguments.Errorf("%s", err)
	}
	config.Timeout, config.Notice = r.Timeout, r.Notice
	if slices.Equal(config.NameNodes, arguments.SplitList(arguments.DefaultNameNodes)) {
		r.usesDefaultNameNodes.Store(true)
		config.NoNameNodeAdvice = loginAdvice
	}
	config.StallTimeout, err = stallTimeout()
	if err != nil {
		return nil, err
	}
	if r.Verbose {
		config.Logger = hclog.New(&hclog.LoggerOptions{Name: r.Name, Level: hclog.Debug, Output: r.Stderr})
	}
	for _, f := range change {
		f(&config)
	}
	c, err := client.New(config)
	if err != nil {
		return nil, arguments.Errorf("%s: %s", r.nameNodesFrom(), err)
	}
	return c, nil
}

// stallTimeout returns the value of stallTimeoutVariable, or 0, which selects the client's default, if it is not set.
func stallTimeout() (time.Duration, error) {
	text, set := arguments.LookupEnv(stallTimeoutVariable)
	if !set {
		return 0, nil
	}
	timeout, err := arguments.ParseDuration(text)
	if err != nil || timeout <= 0 {
		return 0, arguments.Errorf("$%s is %q; it must be a time above zero, like 60s", stallTimeoutVariable, text)
	}
	return timeout, nil
}

// nameNodesFrom names the variable or the flag that gave the addresses of the NameNodes, for an error message.
func (r *Run) nameNodesFrom() string {
	if _, there := os.LookupEnv(arguments.NameNodesVariable); there && !r.namesGiven() {
		return "$" + arguments.NameNodesVariable
	}
	return "--namenodes"
}

// destination chooses the NameNodes and the credential. The order of precedence is: flags, environment variables,
// a saved login, and last UsualSecretFile.
func (r *Run) destination() (config client.Config, err error) {
	logins, err := ReadLogins()
	if err != nil {
		return config, err
	}
	nameNodes := arguments.SplitList(r.NameNodes)
	login := logins.At(nameNodes) // a saved login for these addresses, if any
	if name := r.loginName(logins); name != "" {
		if login, err = logins.Find(name); err != nil {
			return config, err
		}
		if !r.namesGiven() {
			nameNodes = login.NameNodes
		}
	}
	credentialText, source, isFile, err := r.credential(login)
	if err != nil {
		return config, err
	}
	tlsIdentity, err := credential.ParseTLSIdentity(credentialText)
	if err != nil {
		return config, fmt.Errorf("%s cannot be used: %w", source, err)
	}
	config = client.Config{NameNodes: nameNodes, Credential: credentialText, Network: r.Network}
	r.recall(&config, tlsIdentity) // adds the NameNodes that earlier runs have cached
	// A long-running client looks for a newer key in the place that its first key came from.
	if isFile {
		config.SecretFile, err = filepath.Abs(source) // absolute, because a mount changes its working directory
		config.LatestLogin = loginInFile(config.SecretFile)
	} else if credentialText == login.Key {
		config.LatestLogin = savedLogin(logins, login)
	}
	return config, err
}

// loginName returns the name of the saved login to use: the value of --cluster, or else the current login if the
// user has given no addresses. It returns "" if no login is selected by name.
func (r *Run) loginName(logins Logins) string {
	if r.Cluster != "" {
		return r.Cluster
	}
	_, inEnvironment := os.LookupEnv(arguments.NameNodesVariable)
	if logins.Current == "" || inEnvironment || r.namesGiven() {
		return ""
	}
	return logins.Current
}

// loginInFile returns a client.Config.LatestLogin that reads the key from a file again.
func loginInFile(name string) func() string {
	return func() string {
		if info, err := os.Stat(name); err != nil || !info.Mode().IsRegular() {
			return "" // a pipe can be read only once
		}
		text, _ := credential.ReadPrivate(name) // after an error, the client keeps its present key
		return text
	}
}

// savedLogin returns a client.Config.LatestLogin that reads the key which a later 'dfs login' saves under the name
// of this login. It returns nil if the login is not in the file.
func savedLogin(file Logins, login Login) func() string {
	for name, saved := range file.Clusters {
		if saved.Key == login.Key {
			return LatestLogin(name)
		}
	}
	return nil
}

// Fingerprint returns the fingerprint of the CA that the credential of this run trusts, or "" if it trusts none.
// If neither flags nor the environment give a credential, the key of login is used.
func (r *Run) Fingerprint(login Login) (dfs.Fingerprint, error) {
	credentialText, source, _, err := r.credential(login)
	if err != nil {
		return "", arguments.Errorf("%s", err)
	}
	tlsIdentity, err := credential.ParseTLSIdentity(credentialText)
	if err != nil {
		return "", arguments.Errorf("%s cannot be used: %s", source, err)
	}
	if len(tlsIdentity.Believed) == 0 { // the fingerprints of the CAs that it trusts
		return "", nil
	}
	return tlsIdentity.Believed[0], nil
}

// credential returns the text of the credential, or "" for none. source describes its origin for messages; with
// isFile, source is the name of the file. The first source that is set wins. An empty source is an error, because
// falling back to the next one could use the operator's secret.
func (r *Run) credential(login Login) (text, source string, isFile bool, err error) {
	variable, value := firstSet(keyVariable, KeyFileVariable, arguments.SecretFileVariable)
	inEnvironment := variable != "" && r.Cluster == "" // --cluster overrides the variables
	switch {
	case r.SecretFile != "":
		source = r.SecretFile
	case inEnvironment && credential.Clean(value) == "":
		return "", "", false, arguments.Empty("$" + variable)
	case inEnvironment && variable == keyVariable:
		return value, "$" + keyVariable, false, nil
	case inEnvironment: // the variable names a file
		source = value
	case login.NameNodes != nil || login.Key != "": // there is a saved login
		if credential.Clean(login.Key) == "" {
			return "", "", false, dfs.Errorf(dfs.Invalid, "the key in %s is empty; run 'dfs login' again", LoginsPath())
		}
		return login.Key, "the key in " + LoginsPath(), false, nil
	default:
		if usual, err := credential.ReadSecrets(UsualSecretFile); err != nil || len(usual.All) == 0 {
			return "", "", false, nil // the caller is not the operator on a NameNode's machine
		}
		source = UsualSecretFile
	}
	text, err = credential.ReadPrivate(source)
	if err == nil && credential.Clean(text) == "" {
		err = dfs.Errorf(dfs.Invalid, "%s is empty; it should contain a key or a secret", source)
	}
	return text, source, true, err
}

// firstSet returns the name and value of the first of these environment variables that is set, or "" for none.
func firstSet(names ...string) (name, value string) {
	for _, name := range names {
		if value, set := arguments.LookupEnv(name); set {
			return name, value
		}
	}
	return "", ""
}
