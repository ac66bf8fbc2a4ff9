package inproc_test

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/dfs-go/dfs-go/client"
	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/clientcore"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// federated is a cluster with the providers corp, for people, and ci, for workloads.
type federated struct {
	*testing.T
	cluster  *inproc.Cluster
	operator *client.Client
	admin    *admin.Client
	stranger *client.Client
	provider *idp.Provider
	audit    string // the directory of their audit logs
}

func federate(t *testing.T, nameNodes int) *federated {
	f := &federated{T: t, provider: idp.Start(t), audit: t.TempDir()}
	f.cluster, f.operator = inproc.Run(t, nameNodes, 2, inproc.OnNameNodes(func(c *namenode.Config) {
		inproc.AuditTo(c, filepath.Join(f.audit, string(c.ID)))
	}))
	f.admin = admin.New(f.operator)
	f.stranger = inproc.ClientWith(t, f.cluster, "")
	f.must(f.admin.SetProvider(t.Context(), admin.Provider{Name: "corp", Issuer: f.provider.URL, ClientID: idp.ClientID, ClientSecret: idp.ClientSecret}))
	f.must(f.admin.SetProvider(t.Context(), admin.Provider{Name: "ci", Issuer: f.provider.URL, Audience: idp.Audience}))
	f.must(f.admin.GrantRule(t.Context(), "corp", admin.Rule{Group: "staff", Grants: []string{"own:/home/{user}", "read:/pub"}}))
	f.must(f.admin.GrantRule(t.Context(), "ci", admin.Rule{Subject: "job:*", Grants: []string{"write:/s3/logs"}}))
	return f
}

func (f *federated) must(_ any, err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *federated) expect(what string, want dfs.Code, err error) {
	f.Helper()
	if dfs.CodeOf(err) != want {
		f.Fatalf("%s: %v; want %q", what, err, want)
	}
}

func (f *federated) signIn(sub, name string, groups ...string) (protocol.Issued, error) {
	f.provider.SignIn(idp.Claims{"sub": sub, "preferred_username": name, "groups": groups})
	const dashboard = "https://dfs.example"
	verifier := oauth2.GenerateVerifier()
	url, err := clientcore.Of(f.stranger).BeginSignIn(f.Context(), protocol.AuthorizeRequest{
		Provider: "corp", DashboardURL: dashboard, State: "state", Nonce: "nonce", Challenge: oauth2.S256ChallengeFromVerifier(verifier),
	})
	if err != nil {
		return protocol.Issued{}, err
	}
	return clientcore.Of(f.stranger).RedeemSignIn(f.Context(), protocol.CodeRequest{Provider: "corp", DashboardURL: dashboard, Code: f.provider.Code(f.T, url), Verifier: verifier, Nonce: "nonce"})
}

// staff signs a member of that group in, whose subject is the name.
func (f *federated) staff(name string) (protocol.Issued, *client.Client) {
	f.Helper()
	issued, err := f.signIn(name, name, "staff", "chess")
	f.must(nil, err)
	return issued, inproc.ClientWith(f.T, f.cluster, issued.Text)
}

func (f *federated) whoami(c *client.Client) error {
	_, err := admin.New(c).Whoami(f.Context(), admin.Current)
	return err
}

func (f *federated) awaitAudit(words ...string) {
	f.Helper()
	virtual.Eventually(f.T, "the audit log has "+strings.Join(words, " "), func() bool {
		text, err := os.ReadFile(filepath.Join(f.audit, "nn1"))
		f.must(nil, err)
		return slices.ContainsFunc(strings.Split(string(text), "\n"), func(line string) bool {
			return !slices.ContainsFunc(words, func(word string) bool { return !strings.Contains(line, word) })
		})
	})
}

func TestSignIn(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]func(*federated){
		"a login has the grants of its groups":            loginHasGrants,
		"a refused login creates nothing":                 refusedLogin,
		"a silent or older token leaves the groups":       tokensAndGroups,
		"disabling, renewing and logging out act at once": loginsEnd,
		"a credential for S3 opens only S3":               credentialForS3,
		"a login cannot act for its key":                  loginIsNotItsKey,
		"a provider that is down blocks only new logins":  providerDown,
		"expiry ends requests and event streams":          loginExpires,
		"a logout, an expiry and a deny end downloads":    downloadsEnd,
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Run(t, func(t *testing.T) { test(federate(t, 1)) })
		})
	}
}

func loginHasGrants(f *federated) {
	issued, alice := f.staff("alice")
	who, err := admin.New(alice).Whoami(f.Context(), admin.Current)
	f.must(nil, err)
	if who.Key.ID != "corp.alice" || !slices.Equal(who.Key.Grants, []string{"own:/home/corp.alice", "read:/pub"}) ||
		!slices.Equal(who.User.Groups, []string{"staff"}) || who.Temporary.ID != issued.ID || issued.Expires.Sub(issued.Created).Round(time.Hour) != 12*time.Hour {
		f.Fatalf("%+v, %+v, %+v", who.Key, who.User, who.Temporary)
	}
	f.must(alice.Stat(f.Context(), "/home/corp.alice"))
	inproc.Put(f.T, alice, "/home/corp.alice/f", []byte("mine"))
	f.awaitAudit(`"key":"corp.alice"`, `"/home/corp.alice/f"`, `"credential":"`+issued.ID, `"issuer":"`+f.provider.URL, `"sub":"alice"`)
	_, err = f.admin.RevealKey(f.Context(), "corp.alice")
	f.expect("the secret of a user", dfs.Conflict, err)

	// The provider no longer lists her in the group: her next login takes the grants of the first, too.
	_, err = f.signIn("alice", "alice", "chess")
	f.expect("a login without the group", dfs.Forbidden, err)
	_, err = alice.Stat(f.Context(), "/home/corp.alice/f")
	f.expect("her file", dfs.NotFound, err)
}

func refusedLogin(f *federated) {
	before, err := f.admin.Keys(f.Context())
	f.must(nil, err)
	_, err = f.signIn("mallory", "mallory", "guests")
	f.expect("no rule", dfs.Forbidden, err)
	f.awaitAudit(`"code":"forbidden"`, `"sub":"mallory"`, `"reason":"no rule of provider corp`)
	token := f.provider.Token(idp.Claims{"sub": "job:1", "exp": 1})
	_, err = admin.New(f.stranger).LoginWithToken(f.Context(), token, 0)
	f.expect("an expired token", dfs.TooLate, err)
	if check, err := f.admin.CheckToken(f.Context(), "ci", token); err != nil || !strings.Contains(check.Problem, "expired at 1970") {
		f.Errorf("check: %+v, %v", check, err)
	}
	token = f.provider.Token(idp.Claims{"sub": "job:1"})
	_, err = admin.New(f.stranger).LoginWithToken(f.Context(), token, 13*time.Hour)
	f.expect("a long life", dfs.Invalid, err)
	if check, err := f.admin.CheckToken(f.Context(), "ci", token); err != nil || check.Problem != "" || !slices.Equal(check.Grants, []string{"write:/s3/logs"}) {
		f.Errorf("check: %+v, %v", check, err)
	}
	if after, err := f.admin.Keys(f.Context()); err != nil || len(after) != len(before) {
		f.Errorf("keys: %+v, %v", after, err)
	}
}

func tokensAndGroups(f *federated) {
	refused := func(says string, age time.Duration, groups any) {
		f.Helper()
		token := f.provider.Token(idp.Claims{"sub": "gina", "aud": idp.ClientID, "iat": time.Now().Add(-age).Unix(), "groups": groups})
		_, err := admin.New(f.stranger).LoginWithToken(f.Context(), token, 0)
		if err == nil || !strings.Contains(err.Error(), says) {
			f.Fatalf("%v; want %q", err, says)
		}
	}
	refused(`no claim "groups"`, 0, nil)
	_, gina := f.staff("gina")
	refused(`no claim "groups"`, 0, nil)
	refused("compare the clocks", -time.Hour, []string{})
	f.must(gina.Stat(f.Context(), "/home/corp.gina"))

	_, err := f.signIn("gina", "gina", "chess")
	f.expect("a login without the group", dfs.Forbidden, err)
	refused("older than the last login", 10*time.Minute, "staff")
	_, err = gina.Stat(f.Context(), "/home/corp.gina")
	f.expect("her directory", dfs.NotFound, err)
}

func loginsEnd(f *federated) {
	first, bob := f.staff("bob")
	_, laptop := f.staff("bob")
	third, leaving := f.staff("bob")
	_, carol := f.staff("carol")
	made := inproc.ClientWith(f.T, f.cluster, inproc.NewKey(f.T, bob, "bobs-job", "read:/home/corp.bob"))
	f.must(nil, f.whoami(made))

	f.must(f.admin.DisableKey(f.Context(), "corp.bob", false))
	f.expect("his login", dfs.Unauthenticated, f.whoami(bob))
	f.expect("the key that he made", dfs.Unauthenticated, f.whoami(made))
	_, err := f.signIn("bob", "bob", "staff")
	f.expect("a new login", dfs.Forbidden, err)
	_, err = admin.New(leaving).EndTemporaryCredential(f.Context(), first.ID)
	f.expect("ending another while disabled", dfs.Unauthenticated, err)
	f.must(admin.New(leaving).EndTemporaryCredential(f.Context(), third.ID))
	f.awaitAudit(`"key":"corp.bob"`, `"subject":"`+third.ID, `"code":"ok"`)
	f.must(f.admin.EnableKey(f.Context(), "corp.bob"))
	f.expect("after a logout while disabled", dfs.Unauthenticated, f.whoami(leaving))

	if own, err := admin.New(bob).TemporaryCredentials(f.Context(), ""); err != nil || len(own) != 2 {
		f.Fatalf("his credentials: %+v, %v", own, err)
	}
	_, err = admin.New(carol).EndTemporaryCredential(f.Context(), first.ID)
	f.expect("ending another's", dfs.NotFound, err)
	f.must(admin.New(bob).EndTemporaryCredential(f.Context(), first.ID))
	f.expect("after logout", dfs.Unauthenticated, f.whoami(bob))
	f.must(nil, f.whoami(laptop))

	if renewed, err := f.admin.RenewKey(f.Context(), "corp.bob", false); err != nil || renewed.Key != "" {
		f.Fatalf("renewal: %v, or it has a text", err)
	}
	f.expect("after a renewal", dfs.Unauthenticated, f.whoami(laptop))
}

func credentialForS3(f *federated) {
	token := f.provider.Token(idp.Claims{"sub": "job:7"})
	issued, err := f.admin.AssumeRoleWithToken(f.Context(), token, admin.Session{Name: "nightly"})
	f.must(nil, err)
	signers, err := f.admin.Signers(f.Context(), issued.ID)
	f.must(nil, err)
	if s := signers[0]; len(signers) != 1 || issued.Text != "" || s.Secret != issued.SecretAccessKey || s.Token != issued.SessionToken || s.Subject != "job:7" || s.SessionName != "nightly" {
		f.Fatalf("%d signers, which do not fit the credential", len(signers))
	}
	if stated, err := credential.SessionExpiry(issued.SessionToken); err != nil || !stated.Equal(issued.Expires) {
		f.Errorf("the token expires at %v, %v; want %v", stated, err, issued.Expires)
	}
	onBehalf := dfs.OnBehalf(f.Context(), signers[0].OnBehalf)
	f.must(f.operator.Stat(onBehalf, "/s3/logs"))
	_, err = f.admin.AssumeRole(onBehalf, admin.Session{})
	f.expect("another credential", dfs.Forbidden, err)
	_, err = f.admin.Signers(f.Context(), issued.Key)
	f.expect("the user's key as an access key ID", dfs.NotFound, err)

	// Even the right secret, which only the holder of the key can derive, is no login.
	text := inproc.NewKey(f.T, f.operator, "owner", "own:/s3")
	owner := admin.New(inproc.ClientWith(f.T, f.cluster, text))
	assumed, err := owner.AssumeRole(f.Context(), admin.Session{})
	f.must(nil, err)
	signers, err = owner.Signers(f.Context(), assumed.ID)
	f.must(nil, err)
	behalf, err := protocol.ParseBehalf(signers[0].OnBehalf)
	f.must(nil, err)
	key, err := credential.ParseKey(text)
	f.must(nil, err)
	derived := key.Temporary(dfs.ParseTemporaryID(assumed.ID), behalf.Generation)
	if derived.S3Secret() != assumed.SecretAccessKey {
		f.Fatal("the secret is derived in another way")
	}
	f.expect("as a login", dfs.Unauthenticated, f.whoami(inproc.ClientWith(f.T, f.cluster, derived.Text())))

	_, err = owner.Signers(f.Context(), issued.ID)
	f.expect("a user's secret, for a gateway with own", dfs.NotFound, err)
	_, err = owner.AssumeRoleWithToken(f.Context(), token, admin.Session{})
	f.expect("a token, for a gateway with own", dfs.Forbidden, err)
}

func loginIsNotItsKey(f *federated) {
	first, dave := f.staff("dave")
	second, _ := f.staff("dave")
	_, err := admin.New(dave).AssumeRole(f.Context(), admin.Session{})
	f.expect("another credential", dfs.Forbidden, err)
	_, err = admin.New(dave).Signers(f.Context(), second.ID)
	f.expect("the secret of another login", dfs.NotFound, err)
	login, err := credential.ParseKey(first.Text) // the first login made the key, so they share a generation
	f.must(nil, err)
	onBehalf := dfs.OnBehalf(f.Context(), protocol.Behalf{Key: "corp.dave", Generation: login.Generation}.String())
	f.must(f.operator.Stat(onBehalf, "/home/corp.dave"))
	_, err = admin.New(dave).AssumeRole(onBehalf, admin.Session{})
	f.expect("on behalf of the key", dfs.Unauthenticated, err)
}

func providerDown(f *federated) {
	_, erin := f.staff("erin")
	reported := func() bool {
		status, err := f.admin.Status(f.Context())
		f.must(nil, err)
		return slices.ContainsFunc(status.Findings, func(finding health.Finding) bool { return finding.Cause == health.ProviderDown })
	}
	f.provider.SetDown(true)
	_, err := f.signIn("erin", "erin", "staff")
	f.expect("a new login", dfs.Unreachable, err)
	virtual.Eventually(f.T, "the status reports the provider", reported)
	inproc.Put(f.T, erin, "/home/corp.erin/f", []byte("still"))
	f.must(admin.New(f.stranger).LoginWithToken(f.Context(), f.provider.Token(idp.Claims{"sub": "job:2"}), 0)) // its keys are known
	f.provider.SetDown(false)
	virtual.Eventually(f.T, "the provider is back", func() bool { return !reported() })
	f.staff("erin")
}

func downloadsEnd(f *federated) {
	inproc.Put(f.T, f.operator, "/pub/f", inproc.Content(100, 1))
	const deny = `{"Statement":[{"Effect":"Deny","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::pub/*"}]}`
	for i, end := range []func(protocol.Issued){
		func(issued protocol.Issued) { f.must(f.admin.EndTemporaryCredential(f.Context(), issued.ID)) },
		func(protocol.Issued) { f.must(nil, f.admin.SetBucketAccess(f.Context(), "/pub", "policy", deny)) },
		func(issued protocol.Issued) { f.cluster.SetClock("nn1", time.Until(issued.Expires)) },
	} {
		f.must(nil, f.admin.SetBucketAccess(f.Context(), "/pub", "policy", ""))
		issued, frank := f.staff("frank")
		his, err := frank.Open(f.Context(), "/pub/f")
		f.must(nil, err)
		ours, err := f.operator.Open(f.Context(), "/pub/f")
		f.must(nil, err)
		end(issued)
		time.Sleep(15 * time.Second)
		if _, err := io.ReadAll(his); err == nil {
			f.Errorf("step %d: the user reads on", i)
		}
		f.must(io.ReadAll(ours))
		f.must(nil, errors.Join(his.Close(), ours.Close()))
	}
}

func loginExpires(f *federated) {
	issued, frank := f.staff("frank")
	f.must(nil, f.whoami(frank)) // the connection keeps its proof
	f.cluster.SetClock("nn1", time.Until(issued.Expires)-2*time.Second)
	response := visitor{bearer: issued.Text}.stream(f.T, f.cluster.URLs()[0]+"/events?path=/home/corp.frank")
	if response.Header.Get("X-Accel-Buffering") != "no" {
		f.Errorf("a proxy may hold back a stream with the headers %v", response.Header)
	}
	if events, err := io.ReadAll(response.Body); err != nil || !strings.Contains(string(events), "has expired") {
		f.Fatalf("the stream: %s, %v", events, err)
	}
	f.expect("a request", dfs.Unauthenticated, f.whoami(frank))
	virtual.Eventually(f.T, "the leader deletes the credential", func() bool {
		_, err := f.admin.Signers(f.Context(), issued.ID)
		return dfs.CodeOf(err) == dfs.NotFound
	})
}

func TestLoginsSurviveFailoverAndRotation(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		f := federate(t, 3)
		issued, _ := f.staff("alice")
		rotate(t, f.cluster, nameNodeIDs...)
		f.admin = admin.New(inproc.ClientWith(t, f.cluster, f.cluster.Credential()))
		f.must(nil, f.cluster.Stop(inproc.LeaderID(t, inproc.ClientWith(t, f.cluster, f.cluster.Credential()))))

		alice := inproc.ClientWith(t, f.cluster, issued.Text)
		f.must(nil, f.whoami(alice))
		if signers, err := f.admin.Signers(t.Context(), issued.ID); err != nil || signers[0].Secret != issued.SecretAccessKey || signers[0].Token != issued.SessionToken {
			t.Errorf("the S3 form has changed: %v", err)
		}
		f.staff("bob") // needs the client secret

		f.must(f.admin.RemoveProvider(t.Context(), "corp"))
		f.expect("without its provider", dfs.Unauthenticated, f.whoami(alice))
	})
}
