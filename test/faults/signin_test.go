//go:build linux

package faults

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/test/testbed/faults"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
)

// A server remembers its providers, its logins and its dashboard's URL through a kill, and the
// command line of 0.6.0 takes a login for a key.
func TestALoginWorksWith060(t *testing.T) {
	faults.Duration(t)
	t.Parallel()
	earlier := faults.Earlier(t, beforeSignIn)
	provider := idp.Start(t)
	b := faults.New(t, faults.Options{})
	server := b.NewServer(faults.Server{})
	b.StartServer(server, "--init", "--quiet", "--dashboard-url", "https://dfs.example/")
	b.ServerFile(server, "env")
	b.UseSecretOf(server)
	home := t.TempDir()
	expect := func(cmd *exec.Cmd, input, says string) {
		t.Helper()
		cmd.Stdin = strings.NewReader(input)
		if out, err := cmd.CombinedOutput(); !bytes.Contains(out, []byte(says)) || says == "" && err != nil {
			t.Fatalf("%q: %s, %v; want %q", cmd.Args, out, err, says)
		}
	}
	user := func(binary string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Env = []string{"HOME=" + home}
		return cmd
	}
	jwks := filepath.Join(home, "jwks.json")
	if err := os.WriteFile(jwks, []byte(provider.JWKS()), 0o600); err != nil {
		t.Fatal(err)
	}
	expect(b.Command("admin", "oidc", "set", "ci", "--issuer", provider.URL, "--audience", idp.Audience, "--jwks-file", jwks), "", "is set")
	expect(b.Command("admin", "oidc", "grant", "ci", "--subject", "*", "write:/home/{user}"), "", "has")
	issued, err := admin.New(b.Client()).LoginWithToken(t.Context(), provider.Token(idp.Claims{"sub": "job"}), 0)
	if err != nil {
		t.Fatal(err)
	}
	expect(user(earlier, "login", b.URL(server)), issued.Text, "logged in")
	expect(user(earlier, "put", "-", "/home/ci.job/f"), "content", "")

	b.Kill(server)
	b.StartServer(server, "--quiet")
	expect(user(earlier, "cat", "/home/ci.job/f"), "", "content")
	if options, err := admin.New(b.Client()).LoginOptions(t.Context()); err != nil || options.DashboardURL != "https://dfs.example" {
		t.Errorf("after a restart: %+v, %v", options, err)
	}
	expect(b.Command("admin", "credential", "rm", issued.ID), "", "is removed")
	expect(user(earlier, "ls", "/home/ci.job"), "", "sign in again")
}
