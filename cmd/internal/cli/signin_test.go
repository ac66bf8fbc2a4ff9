package cli_test

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/cmd/internal/cli"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func TestSignInCommands(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		t.Setenv("XDG_CONFIG_HOME", t.TempDir())
		provider := idp.Start(t)
		cluster, c := inproc.Run(t, 1, 0, inproc.OnNameNodes(func(c *namenode.Config) { c.DashboardURL = "https://dfs.example/" }))
		url := cluster.URLs()[0]
		operator := "--namenodes " + url + " --secret-file " + cluster.SecretFile() + " admin "
		token := provider.Token(idp.Claims{"sub": "job"})
		expect := func(code int, says, stdin, line string) string {
			t.Helper()
			got := run(t, cli.Main, stdin, strings.Fields(line)...)
			if all := got.out + got.errors; got.code != code || !strings.Contains(all, says) || strings.Contains(all, token) || strings.Contains(all, idp.ClientSecret) {
				t.Fatalf("dfs %s: %+v; want %d, %q", line, got, code, says)
			}
			return got.out
		}
		for name, text := range map[string]string{"jwks": provider.JWKS(), "token": `"` + token + `"`} { // as Windows saves them
			writeFile(t, name, "\ufeff"+text+"\r\n")
		}

		expect(1, "no identity provider", "", "login --oidc "+url)
		expect(2, "either --client-id", "", operator+"oidc set ci --issuer "+provider.URL)
		expect(2, "standard input is empty", "\n", operator+"oidc set corp --client-id x --client-secret-file - --issuer "+provider.URL)
		expect(0, "warning: identity provider corp", "", operator+"oidc set corp --client-id x --issuer "+provider.URL+"/typo")
		expect(0, "status 404", "", operator+"oidc ls")
		expect(0, "is set", idp.ClientSecret, operator+"oidc set corp --client-id x --client-secret-file - --max-ttl 90d --issuer "+provider.URL)
		expect(0, "is set", "", operator+"oidc set ci --audience dfs --jwks-file jwks --issuer "+provider.URL)
		expect(1, "no rule of provider ci", token, operator+"oidc check ci")
		expect(1, "its audience", token, operator+"--json oidc check corp")
		expect(2, "either --group or --subject", "", operator+"oidc grant ci read:/")
		expect(0, "subject j* has", "", operator+"oidc grant ci --subject j* write:/home/{user} read:/pub")
		expect(0, "has lost", "", operator+"oidc revoke ci --subject j* read:/pub")
		expect(0, "ci: subject j* has write:/home/{user}\n", "", operator+"oidc ls")
		expect(0, "write:/home/ci.job", token, operator+"oidc check ci")

		expect(2, "set DFS_KEY", "", "login --token-file token "+url)
		expect(2, "--ttl", "", "login --ttl 1h "+url)
		t.Setenv("DFS_KEY", strings.Repeat("0", 64))
		expect(1, "another cluster", "", "login --token-file token "+url)
		t.Setenv("DFS_KEY", string(inproc.SecretOf(t, cluster).Fingerprint()))
		expect(0, "as ci.job until", "", "login --token-file token --ttl 1h "+url)
		succeed(t, os.Unsetenv("DFS_KEY"))
		expect(0, "as subject job", "", "whoami")
		var who admin.Identity
		if err := json.Unmarshal([]byte(expect(0, "", "", "--json whoami")), &who); err != nil {
			t.Fatal(err)
		}
		signers, err := admin.New(c).Signers(t.Context(), who.Temporary.ID)
		if err != nil {
			t.Fatal(err)
		}
		expect(0, fmt.Sprintf("AWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=%s\nAWS_SESSION_TOKEN=%s\n", who.Temporary.ID, signers[0].Secret, signers[0].Token), "", "whoami --s3")

		expect(0, "is disabled", "", operator+"key disable ci.job")
		expect(0, "ci.job is disabled", "", operator+"key ls")
		expect(0, "is set", "", operator+"oidc set corp --client-id x --groups-claim email --trust-email --issuer "+provider.URL)
		expect(0, "corp: addresses count without", "", operator+"oidc ls")
		expect(0, "has", "", operator+"oidc grant corp --group carol@example.com read:/pub")
		carol := provider.Token(idp.Claims{"sub": "1", "aud": "x", "name": "Carol Example", "email": "carol@example.com"})
		login, err := admin.New(c).LoginWithToken(t.Context(), carol, 0)
		if err != nil {
			t.Fatal(err)
		}
		expect(0, "Carol Example <carol@example.com>  20", "", operator+"key ls")
		expect(0, "is removed", "", operator+"credential rm "+login.ID)
		expect(1, "disabled", "", "whoami")
		expect(0, "is enabled", "", operator+"key enable ci.job")

		// The saved login names the CA, so the next one needs no fingerprint.
		expect(0, "end it with 'dfs admin credential rm "+who.Temporary.ID, token, "login --token-file - "+url)
		expect(1, "it calls itself", "", operator+"oidc set ci --audience dfs --issuer "+provider.URL+"/")
		expect(0, who.Temporary.ID, "", "admin credential ls --temporary")
		expect(0, "is removed", "", "admin credential rm "+who.Temporary.ID)
		expect(1, "no temporary credential", "", "admin credential rm "+who.Temporary.ID)
		expect(0, "is disabled", "", operator+"key disable ci.job")
		expect(0, "logged out", "", "logout")
		expect(0, "is enabled", "", operator+"key enable ci.job")
		expect(0, `"credentials": []`, "", operator+"--json credential ls --temporary")

		pasted, err := admin.New(c).LoginWithToken(t.Context(), token, 0)
		if err != nil {
			t.Fatal(err)
		}
		expect(0, "  https://dfs.example/#/cli-login?ttl=172800\n", pasted.Text, "login --oidc --ttl 2d "+url)
		expect(0, "are ended", "", operator+"key renew ci.job")
		expect(1, "sign in again", "", "whoami")
		expect(0, "logged out", "", "logout")

		expect(0, "as app", inproc.NewKey(t, c, "app"), "login "+url)
		expect(0, "AWS_SESSION_TOKEN=dfs-session-1-", "", "whoami --s3")
		if _, err := admin.New(c).LoginWithToken(t.Context(), token, 0); err != nil {
			t.Fatal(err)
		}
		expect(0, "ended all credentials of its users (1)", "", operator+"oidc set ci --audience dfs --jwks-file jwks --issuer other")
		expect(0, "is removed", "", operator+"oidc rm ci")
	})
}

// dfsOn runs a command with a key, or for "" as the operator, and returns all that it has printed.
func dfsOn(t *testing.T, cluster *inproc.Cluster, key, line string) string {
	t.Helper()
	t.Setenv("DFS_KEY", key)
	args := []string{"--namenodes", cluster.URLs()[0]}
	if key == "" {
		args = append(args, "--secret-file", cluster.SecretFile())
	}
	got := run(t, cli.Main, "", append(args, strings.Fields(line)...)...)
	return got.out + got.errors
}

func TestListsShowWhatCredentialsHave(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Setenv("XDG_CONFIG_HOME", t.TempDir())
		provider := idp.Start(t)
		cluster, c := inproc.Run(t, 1, 0)
		prints := func(line, pattern string) {
			t.Helper()
			if got := dfsOn(t, cluster, "", "admin "+line); !regexp.MustCompile(pattern).MatchString(got) {
				t.Errorf("dfs admin %s prints %q; want %s", line, got, pattern)
			}
		}
		job := func(group string, ttl time.Duration) string {
			issued, err := admin.New(c).LoginWithToken(t.Context(), provider.Token(idp.Claims{"sub": "main", "groups": group}), ttl)
			succeed(t, err)
			return issued.ID
		}
		prints("oidc set ci --audience dfs --issuer "+provider.URL, "is set")
		prints("oidc grant ci --subject main read:/pub", "has")
		prints("oidc grant ci --group review write:/review", "has")
		prints("oidc grant ci --group deploy write:/site", "has")
		review, deploy := job("review", time.Hour), job("deploy", time.Minute)
		job("review", time.Hour)
		prints("key disable ci.main", "is disabled") // what it would have again is not hidden
		prints("credential ls --temporary", review+` .* review +(read:/pub write:/review|write:/review read:/pub)\n`)
		prints("credential ls --temporary", deploy+` .* deploy +(read:/pub write:/site|write:/site read:/pub)\n`)
		prints("key ls", `ALSO HAVE\nci.main +read:/pub .*\d  write:/review write:/site\n`)
		time.Sleep(time.Minute + time.Second)
		prints("key ls", `\d  write:/review\n`)

		long := strings.Repeat("/"+strings.Repeat("x", 200), 10)
		prints("key enable ci.main", "is enabled")
		for group := range strings.SplitSeq("abcde", "") {
			prints("oidc grant ci --group "+group+" read:/"+group+long, "has")
			job(group, time.Hour)
		}
		prints("key ls", `\(and more: `)
	})
}

func TestRenewingTheKeyOfAUserNamesAnUnreachableDataNode(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Setenv("XDG_CONFIG_HOME", t.TempDir())
		provider := idp.Start(t)
		cluster, c := inproc.Run(t, 1, 1)
		dfsOn(t, cluster, "", "admin oidc set ci --audience dfs --issuer "+provider.URL)
		dfsOn(t, cluster, "", "admin oidc grant ci --subject main read:/pub")
		_, err := admin.New(c).LoginWithToken(t.Context(), provider.Token(idp.Claims{"sub": "main"}), 0)
		succeed(t, err, cluster.Stop("dn1"))
		if got := dfsOn(t, cluster, "", "admin key renew --all --now"); !strings.Contains(got, "dn1 could not be reached") {
			t.Errorf("it prints %q", got)
		}
	})
}

func TestAHiddenSnapshotDoesNotLookLikeNone(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		t.Setenv("XDG_CONFIG_HOME", t.TempDir())
		cluster, c := inproc.Run(t, 1, 0)
		key := inproc.NewKey(t, c, "app", "read:/review/a")
		succeed(t, c.MkdirAll(t.Context(), "/review/a"))
		succeed(t, c.TakeSnapshot(t.Context(), "/review", "s1"))
		for _, subcommand := range []string{"diff", "restore"} {
			if got := dfsOn(t, cluster, key, "snapshot "+subcommand+" /review/a s1"); !strings.Contains(got, "above /review/a that this key may see") {
				t.Errorf("%s prints %q", subcommand, got)
			}
		}
		if got := dfsOn(t, cluster, "", "snapshot diff /review/a s2"); got != "dfs: there is no /review/a/.snapshot/s2\n" {
			t.Errorf("the operator is told %q", got)
		}
	})
}
