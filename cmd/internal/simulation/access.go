package simulation

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/localfs/durable"
	"github.com/dfs-go/dfs-go/internal/network"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const (
	clientHost = "client"
	secretFile = "secret" // the operator's copy
)

// UseSecretOf gives the secret of a server to the clients and commands that are made from now on.
func (b *Bed) UseSecretOf(id string) {
	b.t.Helper()
	secrets, err := credential.ReadSecrets(filepath.Join(b.Dir(id), "secret"))
	b.must(err)
	secret := secrets.All[0].Text()
	b.leaks.Mark(secret) // the test fails if it shows up in a log
	b.must(durable.Replace(b.Path(secretFile), []byte(secret)))
}

// WhileSecretChanges calls rotate, which is to rotate the cluster's secret. Meanwhile the operator's commands and
// the client passed to rotate read the secret file of the first server, as they would on that machine.
func (b *Bed) WhileSecretChanges(rotate func(following *client.Client)) {
	b.t.Helper()
	first := b.hosts[0]
	b.must(os.Remove(b.Path(secretFile)))
	b.must(os.Symlink(filepath.Join(first.dir, "secret"), b.Path(secretFile)))
	config := b.ClientConfig()
	config.SecretFile = b.Path(secretFile)
	rotate(b.NewClient(config))
	b.UseSecretOf(first.id)
}

// NameNodes returns the addresses that clients are given: those of the three oldest servers, as
// in the manual.
func (b *Bed) NameNodes() (urls []string) {
	for _, h := range b.hosts[:min(3, len(b.hosts))] {
		urls = append(urls, "https://"+h.address(NameNodePort))
	}
	return urls
}

// ClientConfig returns the configuration of a client with the operator's secret.
func (b *Bed) ClientConfig() client.Config {
	b.t.Helper()
	secret, err := credential.ReadPrivate(b.Path(secretFile))
	b.must(err)
	return client.Config{NameNodes: b.NameNodes(), Credential: secret, Network: b.Net.Host(clientHost)}
}

// NewClient returns a client that is closed with the test.
func (b *Bed) NewClient(config client.Config) *client.Client {
	b.t.Helper()
	c, err := client.New(config)
	b.must(err)
	b.t.Cleanup(c.Close)
	return c
}

// Client returns a new client with the operator's secret.
func (b *Bed) Client() *client.Client { return b.NewClient(b.ClientConfig()) }

// Key makes a key and returns its text, which is also its S3 secret and its password.
func (b *Bed) Key(name string, grants ...string) string {
	b.t.Helper()
	c := b.Client()
	defer c.Close()
	made, err := admin.New(c).AddKey(b.t.Context(), admin.Key{ID: name, Grants: grants})
	b.must(err)
	b.leaks.Mark(made.Key)
	return made.Key
}

// Dial connects from the host of the clients. Any goroutine may call it.
func (b *Bed) Dial(ctx context.Context, address string) (net.Conn, error) {
	return b.Net.Host(clientHost).Dial(ctx, new(net.Dialer), address)
}

// Command prepares a run of dfs on the host of the clients, for the holder of a key, or with ""
// for the operator. Any goroutine may call the function that it returns.
func (b *Bed) Command(key string, args ...string) func(ctx context.Context, input string) (stdout, stderr string, err error) {
	b.t.Helper()
	file := b.Path(secretFile)
	if key != "" {
		b.made++
		file = b.Path(fmt.Sprint("key", b.made))
		b.must(os.WriteFile(file, []byte(key), 0o600))
	}
	if len(args) > 0 && args[0] != "namenode" { // 'dfs namenode' works on a directory, not a cluster
		args = slices.Concat([]string{"--namenodes", strings.Join(b.NameNodes(), ","), "--secret-file", file}, args)
	}
	return func(ctx context.Context, input string) (string, string, error) {
		var stdout, stderr strings.Builder
		ctx = network.NewContext(ctx, b.Net.Host(clientHost))
		if code := cli.Main(ctx, args, strings.NewReader(input), &stdout, &lockedWriter{w: &stderr}); code != 0 {
			return stdout.String(), stderr.String(), fmt.Errorf("exit status %d", code)
		}
		return stdout.String(), stderr.String(), nil
	}
}

// Dfs runs a command of the operator, and returns its standard output. The error includes standard error.
func (b *Bed) Dfs(args ...string) (string, error) {
	b.t.Helper()
	stdout, stderr, err := b.Command("", args...)(b.t.Context(), "")
	if err != nil {
		return stdout, fmt.Errorf("%w: %s", err, stderr)
	}
	return stdout, nil
}

// WaitReady waits until every running server serves all protocols, and the leader takes it for up.
func (b *Bed) WaitReady() {
	b.t.Helper()
	operator := b.Client()
	defer operator.Close()
	for _, h := range b.hosts {
		if h.process == nil { // stopped
			continue
		}
		virtual.Eventually(b.t, h.id+" is ready", func() bool {
			b.expectRunning(h)
			conn, err := b.Dial(b.t.Context(), h.address(SFTPPort)) // the gateway opens that last
			if err != nil || conn.Close() != nil {
				return false
			}
			nodes, err := admin.New(operator).Nodes(b.t.Context())
			return err == nil && slices.ContainsFunc(nodes, func(n admin.Node) bool { return n.ID == h.id && n.State == admin.StateUp })
		})
	}
}
