package api_test

import (
	"context"
	"errors"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/auth/credential"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
)

// apply applies the next entry, and returns its index.
func (r *rig) apply(t *testing.T, command fsm.Command) uint64 {
	t.Helper()
	index := r.Machine.Freeze().AppliedIndex() + 1
	if _, err := r.Machine.Apply(index, fsm.Encode(command, "", r.now)); err != nil {
		t.Fatal(err)
	}
	return index
}

func (r *rig) addKey(t *testing.T, g *api.Guard, id dfs.KeyID, grant string) credential.Key {
	t.Helper()
	key := credential.Key{ID: id, Secret: credential.NewKeySecret(), CA: g.TLSIdentity().Believed[0]}
	sealed, err := g.Keyring().Seal(id, key.Secret)
	grants, bad := dfs.ParseGrants([]string{grant})
	if err := errors.Join(err, bad); err != nil {
		t.Fatal(err)
	}
	key.Generation = r.apply(t, &fsm.AddKey{ID: id, Secret: sealed, Root: dfs.Root, Grants: grants})
	return key
}

// admit judges a request from another machine, over TLS. Nothing is sent.
func admit(g *api.Guard, route protocol.Route, headers ...string) (dfs.KeyID, error) {
	request := httptest.NewRequestWithContext(g.Connected(context.Background()), route.Method, "https://nn1.example/", nil)
	for i := 1; i < len(headers); i += 2 {
		request.Header.Set(headers[i-1], headers[i])
	}
	caller, err := g.Admit(request, &route)
	return caller.By.Key, err
}

func TestWhoIsAdmitted(t *testing.T) {
	r, secret := newRig(t), credential.NewSecret()
	r.behind = false
	g := r.start(t, secret.Text(), use(t, secret, secret, ""), &fsm.RaiseLevel{Level: fsm.MaxLevel})
	gateway, former, ann := r.addKey(t, g, "gateway", "admin"), r.addKey(t, g, "former", "admin"), r.addKey(t, g, "ann", "read:/")
	r.apply(t, &fsm.DisableKey{ID: former.ID, Disabled: true})
	const authorization = protocol.HeaderAuthorization
	forAnn := func(key credential.Key, generation uint64, facts string) []string {
		return []string{authorization, "Bearer " + key.Text(), protocol.HeaderOnBehalf, protocol.Behalf{Key: ann.ID, Generation: generation, Context: facts}.String()}
	}
	for name, c := range map[string]struct {
		headers []string
		want    dfs.Code
	}{
		"her key":             {[]string{authorization, "bearer " + ann.Text()}, ""},
		"no scheme":           {[]string{authorization, ann.Text()}, dfs.Unauthenticated},
		"another scheme":      {[]string{authorization, "Basic " + ann.Text()}, dfs.Unauthenticated},
		"a gateway":           {forAnn(gateway, ann.Generation, ""), ""},
		"a disabled gateway":  {forAnn(former, ann.Generation, ""), dfs.Unauthenticated},
		"a future generation": {forAnn(gateway, ann.Generation+100, ""), dfs.Unauthenticated},
		"too many facts":      {forAnn(gateway, ann.Generation, strings.Repeat("x", iam.MaxContext+1)), dfs.TooLarge},
	} {
		if who, err := admit(g, protocol.Stat, c.headers...); dfs.CodeOf(err) != c.want || err == nil && who != ann.ID {
			t.Errorf("%s: admitted as %q, %v; want %q", name, who, err, c.want)
		}
	}
	// A NameNode that lags may have missed a grant, so its rejection must not be final.
	for _, want := range []dfs.Code{dfs.Forbidden, dfs.NotLeader} {
		r.behind = want == dfs.NotLeader
		if _, err := admit(g, protocol.ListKeys, authorization, "Bearer "+ann.Text()); dfs.CodeOf(err) != want {
			t.Errorf("behind: %t: %v; want %s", r.behind, err, want)
		}
	}
}

func TestProfilesStayPrivateWhileTheClusterIsBeingSecured(t *testing.T) {
	r := newRig(t)
	r.Insecure = true
	g := r.start(t, credential.NewSecret().Text())
	if _, err := admit(g, protocol.Stat); err != nil {
		t.Error(err)
	}
	if _, err := admit(g, protocol.Profile); dfs.CodeOf(err) != dfs.Forbidden {
		t.Errorf("a stranger asks for a profile: %v", err)
	}
}

func TestNameNodeWithOnlyDroppedSecretsBelievesNobody(t *testing.T) {
	r, first, second := newRig(t), credential.NewSecret(), credential.NewSecret()
	g := r.start(t, first.Text(), use(t, first, first, ""))
	key := r.addKey(t, g, "root", "admin")
	r.apply(t, use(t, first, second, first.Fingerprint()))
	r.apply(t, &fsm.DropSecret{Fingerprint: first.Fingerprint()})
	if _, err := admit(g, protocol.Stat, protocol.HeaderAuthorization, "Bearer "+key.Text()); dfs.CodeOf(err) != dfs.Unauthenticated {
		t.Errorf("a key under the dropped secret: %v", err)
	}
	if fatal := r.Failure(); fatal == nil || !strings.Contains(fatal.Error(), "dropped every secret") {
		t.Errorf("it ends with %v", fatal)
	}
	if _, err := g.Keyring().OpenText("token", access.Sealed{Text: "x", By: first.Fingerprint()}); dfs.CodeOf(err) != dfs.Corrupt {
		t.Errorf("a text under the dropped secret: %v", err)
	}
}

// While a cluster is being secured, such a NameNode may lead, and be given the token of a webhook.
func TestNameNodeWithoutTheSecretSealsNothing(t *testing.T) {
	r, secret := newRig(t), credential.NewSecret()
	r.Insecure = true
	r.start(t, secret.Text(), use(t, secret, secret, ""))
	r.SecretFile = ""
	g, err := api.NewGuard(r.GuardConfig)
	if err != nil {
		t.Fatal(err)
	}
	if err := g.Open(nil, nil); err != nil || g.Keyring().Policy.InUse() == "" {
		t.Fatalf("it does not run beside one that has the secret: %v", err)
	}
	if _, err := g.Keyring().SealText(api.WebhookLabel("hook"), "token"); dfs.CodeOf(err) != dfs.Conflict {
		t.Errorf("a text: %v", err)
	}
	if _, err := g.Keyring().Seal("ann", credential.NewKeySecret()); dfs.CodeOf(err) != dfs.Conflict {
		t.Errorf("a key: %v", err)
	}
}

func TestSecuredNameNodeNeedsTheSecretItself(t *testing.T) {
	r, secret := newRig(t), credential.NewSecret()
	g := r.start(t, secret.Text(), use(t, secret, secret, ""), new(fsm.RequireCredentials))
	if err := os.WriteFile(r.SecretFile, []byte(secret.Join().Text()), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := g.Reload(); err == nil || !strings.Contains(err.Error(), "has a DataNode token") || len(g.TLSIdentity().Believed) != 1 {
		t.Errorf("a DataNode token for the secret: %v; it believes %v", err, g.TLSIdentity().Believed)
	}
	r.SecretFile = ""
	r.Insecure = true
	for _, kept := range []*dfs.Trust{r.kept(), nil} { // without that, the log still tells
		g, err := api.NewGuard(r.GuardConfig)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.Open(kept, nil); dfs.CodeOf(err) != dfs.Invalid || !strings.Contains(err.Error(), "give -secret-file") {
			t.Errorf("no secret file, and %+v kept: %v", kept, err)
		}
	}
}

// Otherwise the next start could believe a secret that was dropped.
func TestTrustIsWrittenAgainAfterAFailure(t *testing.T) {
	r, first, second := newRig(t), credential.NewSecret(), credential.NewSecret()
	g := r.start(t, first.Text()+"\n"+second.Text(), use(t, first, first, ""), use(t, first, second, first.Fingerprint()))
	r.apply(t, &fsm.DropSecret{Fingerprint: first.Fingerprint()})
	away := r.MetaDir + ".away"
	if err := os.Rename(r.MetaDir, away); err != nil {
		t.Fatal(err)
	}
	if err := g.Settle(); err == nil {
		t.Error("the trust was written without a meta-dir")
	}
	if err := os.Rename(away, r.MetaDir); err != nil {
		t.Fatal(err)
	}
	if err := g.Settle(); err != nil || len(r.kept().Dropped) != 1 {
		t.Errorf("afterwards %+v is kept: %v", r.kept(), err)
	}
}
