package cli_test

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/leak"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// The command line of a secured cluster: where credentials come from, and what is said of bad ones.
func TestCredentials(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		dir := t.TempDir()
		t.Setenv("XDG_CONFIG_HOME", dir)
		leaks := leak.NewWatch(t)
		cluster := startCluster(t, inproc.Config{NameNodes: 1, Logger: leaks.Logger()})
		leaks.Mark(cluster.Credential())
		url := cluster.URLs()[0]
		expect := func(code int, says, stdin, line string) string {
			t.Helper()
			got := run(t, cli.Main, stdin, strings.Fields(line)...)
			if got.code != code || !strings.Contains(got.out+got.errors, says) || regexp.MustCompile(`-1-\w{8}`).MatchString(got.errors) {
				t.Errorf("dfs %s: %+v; want %d, %q", line, got, code, says)
			}
			leaks.Search("the errors of dfs "+line, []byte(got.errors))
			return got.out
		}
		operator := "--namenodes " + url + " --secret-file " + cluster.SecretFile()
		alice := expect(0, "dfs-key-1-", "", operator+" admin key new alice --grant write:/home/alice")
		bob := expect(0, "dfs-key-1-", "", operator+" admin key new bob --grant admin")
		leaks.Mark(alice, bob)
		expect(2, "is not a grant", "", operator+" admin grant alice fly:/")
		expect(2, "not the name of a key", "", operator+" admin key rm "+alice)
		expect(1, "no key carol", "", operator+" admin key show carol")

		expect(2, "typing error", alice[:50], "login "+url)
		expect(2, "the secret of a cluster, not", cluster.Credential(), "login "+url)
		expect(1, "another cluster", credential.Key{ID: "alice", CA: credential.NewSecret().Fingerprint()}.Text(), "login "+url)
		expect(0, "as bob", bob, "login --cluster other "+url)
		expect(0, "as alice", alice, "login "+url)
		expect(0, "", "", "ls /home/alice")
		expect(0, "bob", "", "whoami --cluster other")
		expect(2, "not logged in", "", "whoami --cluster third")
		expect(0, "operator", "", operator+" whoami")

		file := filepath.Join(dir, "key")
		if err := errors.Join(os.WriteFile(file, []byte(bob), 0o600), os.Chmod(file, 0o640)); err != nil {
			t.Fatal(err)
		}
		t.Setenv("DFS_KEY_FILE", file)
		expect(2, "chmod 600", "", "whoami")
		t.Setenv("DFS_KEY", bob)
		expect(0, "bob", "", "whoami")
		expect(0, "alice", "", "whoami --cluster default")
		expect(0, "carol", "", "--json admin key new carol")
		expect(0, "carol dfs-key-1-", "", "admin key renew --all") // with a key that is renewed, too
		expect(1, "not valid", "", "whoami")
		expect(0, "logged out", "", "logout")
		expect(1, "not logged in", "", "logout")
	})
}
