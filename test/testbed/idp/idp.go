package idp

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"

	"github.com/dfs-go/dfs-go/test/testbed/port"
)

// What the provider knows of the cluster.
const (
	ClientID     = "dfs-dashboard"
	ClientSecret = "the secret of the client"
	Audience     = "dfs"
)

// Claims are those of a token. A nil value drops the claim.
type Claims map[string]any

// Provider is safe for concurrent use.
type Provider struct {
	URL string // the issuer

	t      testing.TB
	closed chan struct{}

	mu         sync.Mutex
	key        jose.JSONWebKey // guarded by mu, as is the rest
	user       Claims
	grants     map[string]grant // by code
	users      map[string]Claims
	down, slow bool
	fetches    int
}

// grant is an authorization request that was granted.
type grant struct {
	query url.Values
	user  Claims
}

// Start runs a provider until the test ends.
func Start(t testing.TB) *Provider {
	p := &Provider{t: t, closed: make(chan struct{}), grants: make(map[string]grant), users: make(map[string]Claims)}
	p.Rotate()
	p.URL = port.Serve(t, http.HandlerFunc(p.serve)).URL
	t.Cleanup(func() { close(p.closed) }) // before the server waits for its requests
	return p
}

func (p *Provider) locked(do func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	do()
}

func (p *Provider) check(err error) {
	if err != nil {
		p.t.Errorf("identity provider: %v", err)
	}
}

// Rotate replaces the signing key.
func (p *Provider) Rotate() {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	p.check(err)
	p.locked(func() {
		p.key = jose.JSONWebKey{Key: key, KeyID: rand.Text(), Algorithm: string(jose.ES256), Use: "sig"}
	})
}

// JWKS returns the public signing key, as a JWK Set.
func (p *Provider) JWKS() string {
	var set jose.JSONWebKeySet
	p.locked(func() { set.Keys = append(set.Keys, p.key.Public()) })
	text, err := json.Marshal(set)
	p.check(err)
	return string(text)
}

// Token signs claims. By default it has the provider as its issuer, is for Audience, and lasts an hour.
func (p *Provider) Token(claims Claims) string {
	all := Claims{"iss": p.URL, "aud": Audience, "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(all, claims)
	maps.DeleteFunc(all, func(_ string, value any) bool { return value == nil })
	payload, err := json.Marshal(all)
	p.check(err)
	key := jose.SigningKey{Algorithm: jose.ES256}
	p.locked(func() { key.Key = p.key })
	signer, err := jose.NewSigner(key, nil)
	p.check(err)
	signed, err := signer.Sign(payload)
	p.check(err)
	token, err := signed.CompactSerialize()
	p.check(err)
	return token
}

// SignIn says who is signed in from now on, without a form. The claim groups is told only through
// UserInfo. Claims under the name "userinfo" replace others there.
func (p *Provider) SignIn(user Claims) { p.locked(func() { p.user = user }) }

// SetDown has all requests fail with status 503, or ends that.
func (p *Provider) SetDown(down bool) { p.locked(func() { p.down = down }) }

// SetSlow has new requests wait until their callers give up, or ends that.
func (p *Provider) SetSlow(slow bool) { p.locked(func() { p.slow = slow }) }

// Fetches counts the requests for its signing keys.
func (p *Provider) Fetches() (count int) {
	p.locked(func() { count = p.fetches })
	return count
}

// Code returns the code that a browser brings back from an authorization URL.
func (p *Provider) Code(t testing.TB, authorizationURL string) string {
	t.Helper()
	recorder := httptest.NewRecorder()
	p.authorize(recorder, httptest.NewRequest(http.MethodGet, authorizationURL, nil))
	back, err := recorder.Result().Location()
	if err != nil {
		t.Fatalf("%s: %s", authorizationURL, recorder.Body)
	}
	return back.Query().Get("code")
}

func (p *Provider) serve(w http.ResponseWriter, r *http.Request) {
	var down, slow bool
	p.locked(func() { down, slow = p.down, p.slow })
	switch {
	case down:
		http.Error(w, "down", http.StatusServiceUnavailable)
	case slow:
		select {
		case <-r.Context().Done():
		case <-p.closed:
		}
	case r.URL.Path == "/.well-known/openid-configuration":
		reply(w, http.StatusOK, Claims{
			"issuer": p.URL, "authorization_endpoint": p.URL + "/authorize", "token_endpoint": p.URL + "/token",
			"jwks_uri": p.URL + "/jwks", "userinfo_endpoint": p.URL + "/userinfo",
		})
	case r.URL.Path == "/jwks":
		p.locked(func() { p.fetches++ })
		reply(w, http.StatusOK, json.RawMessage(p.JWKS()))
	case r.URL.Path == "/authorize":
		p.authorize(w, r)
	case r.URL.Path == "/token":
		p.token(w, r)
	case r.URL.Path == "/userinfo":
		p.userInfo(w, r)
	default:
		http.NotFound(w, r)
	}
}

func reply(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // fails when the caller has left
}

func (p *Provider) authorize(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	if query.Get("client_id") != ClientID || query.Get("response_type") != "code" || query.Get("code_challenge_method") != "S256" ||
		!strings.HasPrefix(query.Get("scope"), "openid") {
		http.Error(w, "invalid authorization request", http.StatusBadRequest)
		return
	}
	code := rand.Text()
	p.locked(func() { p.grants[code] = grant{query, p.user} })
	back := url.Values{"code": {code}, "state": {query.Get("state")}}
	http.Redirect(w, r, query.Get("redirect_uri")+"?"+back.Encode(), http.StatusFound)
}

func (p *Provider) token(w http.ResponseWriter, r *http.Request) {
	id, secret, _ := r.BasicAuth()
	if id != ClientID || secret != url.QueryEscape(ClientSecret) {
		reply(w, http.StatusUnauthorized, Claims{"error": "invalid_client"})
		return
	}
	code, accessToken := r.PostFormValue("code"), rand.Text()
	var granted grant
	p.locked(func() {
		granted = p.grants[code]
		delete(p.grants, code)
		p.users[accessToken] = granted.user
	})
	if granted.query.Get("redirect_uri") != r.PostFormValue("redirect_uri") ||
		granted.query.Get("code_challenge") != oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")) {
		reply(w, http.StatusBadRequest, Claims{"error": "invalid_grant", "error_description": "the code " + code + " is not valid"})
		return
	}
	claims := Claims{"aud": ClientID, "nonce": granted.query.Get("nonce")}
	maps.Copy(claims, granted.user)
	claims["groups"], claims["userinfo"] = nil, nil
	reply(w, http.StatusOK, Claims{"access_token": accessToken, "token_type": "Bearer", "id_token": p.Token(claims)})
}

func (p *Provider) userInfo(w http.ResponseWriter, r *http.Request) {
	var user Claims
	p.locked(func() { user = maps.Clone(p.users[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")]) })
	if user == nil {
		reply(w, http.StatusUnauthorized, Claims{"error": "invalid_token"})
		return
	}
	replaced, _ := user["userinfo"].(Claims)
	maps.Copy(user, replaced)
	reply(w, http.StatusOK, user)
}
