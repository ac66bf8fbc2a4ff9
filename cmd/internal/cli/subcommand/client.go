package subcommand

import (
	"cmp"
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
		if err = f(ctx, c, args); err == nil || errors.Is(err, ErrReported) {
			r.remember(ctx, c) // caches the addresses of the NameNodes for later runs
		}
		return err
	}
}

// Client makes the client of this run. Change may adapt its configuration.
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
		r.namesNoCluster.Store(true)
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

// stallTimeout returns the one in the environment, or 0 for the client's default.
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

// nameNodesFrom is where the addresses of the NameNodes were given.
func (r *Run) nameNodesFrom() string {
	if _, there := os.LookupEnv(arguments.NameNodesVariable); there && !r.namesGiven() {
		return "$" + arguments.NameNodesVariable
	}
	return "--namenodes"
}

// destination chooses the NameNodes and the credential. The order of precedence is: flags, environment variables,
// a saved login, and last UsualSecretFile.
func (r *Run) destination() (config client.Config, err error) {
	file, err := ReadLogins()
	if err != nil {
		return config, err
	}
	nameNodes := arguments.SplitList(r.NameNodes)
	_, inEnvironment := os.LookupEnv(arguments.NameNodesVariable)
	login := file.At(nameNodes) // a saved login for these addresses, if any
	// --cluster, or the last login if no address is given.
	if r.Cluster != "" || file.Current != "" && !inEnvironment && !r.namesGiven() {
		if login, err = file.Find(cmp.Or(r.Cluster, file.Current)); err != nil {
			return config, err
		}
		if !r.namesGiven() {
			nameNodes = login.NameNodes
		}
	}
	proof, source, isFile, err := r.credential(login) // proof is the text of the credential
	if err != nil {
		return config, err
	}
	tlsIdentity, err := credential.ParseTLSIdentity(proof)
	if err != nil {
		return config, fmt.Errorf("%s cannot be used: %w", source, err)
	}
	config = client.Config{NameNodes: nameNodes, Credential: proof, Network: r.Network}
	r.recall(&config, tlsIdentity) // adds the NameNodes that earlier runs have cached
	if isFile {
		config.SecretFile, err = filepath.Abs(source) // a mount leaves its working directory
		config.LatestLogin = loginInFile(config.SecretFile)
	} else if proof == login.Key {
		config.LatestLogin = savedLogin(file, login)
	}
	return config, err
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

// Fingerprint returns the fingerprint of the CA that the credential of this run trusts, or else the saved login.
// It returns "" if there is none.
func (r *Run) Fingerprint(login Login) (dfs.Fingerprint, error) {
	proof, source, _, err := r.credential(login)
	if err != nil {
		return "", arguments.Errorf("%s", err)
	}
	tlsIdentity, err := credential.ParseTLSIdentity(proof)
	if err != nil {
		return "", arguments.Errorf("%s cannot be used: %s", source, err)
	}
	if len(tlsIdentity.Believed) == 0 { // the fingerprints of the CAs that it trusts
		return "", nil
	}
	return tlsIdentity.Believed[0], nil
}

// credential returns the text of the credential, "" for none, and where it comes from. The first source that is
// set wins. An empty one is an error, because falling back to the next source could use the operator's secret.
func (r *Run) credential(login Login) (text, source string, isFile bool, err error) {
	variable, value := firstSet(keyVariable, KeyFileVariable, arguments.SecretFileVariable)
	switch inEnvironment := r.Cluster == "" && variable != ""; {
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
	if text, err = credential.ReadPrivate(source); err == nil && credential.Clean(text) == "" {
		err = dfs.Errorf(dfs.Invalid, "%s is empty; it should contain a key or a secret", source)
	}
	return text, source, true, err
}

// firstSet returns the first of these variables that is set, "" for none.
func firstSet(names ...string) (name, value string) {
	for _, name := range names {
		if value, set := arguments.LookupEnv(name); set {
			return name, value
		}
	}
	return "", ""
}
