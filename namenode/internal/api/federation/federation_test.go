package federation

import (
	"context"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	"golang.org/x/oauth2"
	"golang.org/x/time/rate"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

func remoteFor(t *testing.T, settings dfs.ProviderSettings) *Remote {
	t.Helper()
	settings.Name = "corp"
	settings.SetDefaults()
	if err := Check(&settings); err != nil {
		t.Fatal(err)
	}
	all := New(port.Network(t), false, time.Now)
	t.Cleanup(func() { all.Retain(nil) })
	return all.Of(&access.Provider{ProviderSettings: settings})
}

func expect(t *testing.T, what string, err error, code dfs.Code, says string) {
	t.Helper()
	if dfs.CodeOf(err) != code || err != nil && !strings.Contains(err.Error(), says) {
		t.Errorf("%s: %v; want %q with %q", what, err, code, says)
	}
}

func encode(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }

func TestInvalidTokens(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p, other := idp.Start(t), idp.Start(t)
		good := p.Token(idp.Claims{"sub": "job"})
		parts := strings.Split(good, ".")
		payload, err := base64.RawURLEncoding.DecodeString(parts[1])
		if err != nil {
			t.Fatal(err)
		}
		signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.HS256, Key: []byte(p.JWKS())}, nil)
		if err != nil {
			t.Fatal(err)
		}
		signed, err := signer.Sign(payload)
		if err != nil {
			t.Fatal(err)
		}
		symmetric, err := signed.CompactSerialize()
		if err != nil {
			t.Fatal(err)
		}
		with := func(name string, value any) string {
			claims := idp.Claims{"sub": "job"}
			claims[name] = value
			return p.Token(claims)
		}
		const invalid = dfs.Unauthenticated
		tests := map[string]struct {
			token string
			code  dfs.Code
			says  string
		}{
			"valid":                    {good, "", ""},
			"one of two audiences":     {with("aud", []string{"x", idp.Audience}), "", ""},
			"a clock a little ahead":   {with("nbf", time.Now().Add(30*time.Second).Unix()), "", ""},
			"empty":                    {"", invalid, "not a signed JWT"},
			"two parts":                {parts[0] + "." + parts[1], invalid, "not a signed JWT"},
			"JSON serialization":       {signed.FullSerialize(), invalid, "not a signed JWT"},
			"no signature":             {parts[0] + "." + parts[1] + ".", invalid, "signature"},
			"the algorithm none":       {encode(`{"alg":"none"}`) + "." + parts[1] + ".", invalid, "asymmetric"},
			"the public key as secret": {symmetric, invalid, "asymmetric"},
			"changed claims":           {parts[0] + "." + encode(strings.Replace(string(payload), "job", "adm", 1)) + "." + parts[2], invalid, "signature"},
			"claims that are no JSON":  {parts[0] + "." + encode("x") + "." + parts[2], invalid, "malformed"},
			"another's key":            {other.Token(idp.Claims{"sub": "job", "iss": p.URL}), invalid, "signature"},
			"another's key, expired":   {other.Token(idp.Claims{"sub": "job", "iss": p.URL, "exp": 1}), invalid, "signature"},
			"another issuer":           {with("iss", other.URL), invalid, "issuer"},
			"an issuer with a slash":   {with("iss", p.URL+"/"), invalid, "issuer"},
			"no issuer":                {with("iss", nil), invalid, "issuer"},
			"another audience":         {with("aud", "dfs2"), invalid, "audience"},
			"no audience":              {with("aud", nil), invalid, "audience"},
			"expired":                  {with("exp", time.Now().Add(-time.Second).Unix()), dfs.TooLate, "expired at"},
			"no expiry":                {with("exp", nil), invalid, "no expiry"},
			"an expiry in words":       {with("exp", "never"), invalid, "malformed"},
			"not valid yet":            {with("nbf", time.Now().Add(4*time.Minute).Unix()), invalid, "before"},
			"no subject":               {with("sub", nil), invalid, "subject"},
			"a subject of two lines":   {with("sub", "a\nb"), invalid, "subject"},
			"a long subject":           {with("sub", strings.Repeat("s", 513)), invalid, "subject"},
			"groups that are numbers":  {with("groups", []int{1}), invalid, "list of strings"},
			"too large":                {with("more", strings.Repeat("x", dfs.MaxJWT)), dfs.TooLarge, "at most"},
		}
		for _, jwks := range []string{"", p.JWKS()} {
			r := remoteFor(t, dfs.ProviderSettings{Issuer: p.URL, Audience: idp.Audience, JWKS: jwks})
			r.refetches.SetLimit(rate.Every(time.Hour))
			for name, test := range tests {
				_, err := r.Verify(t.Context(), test.token)
				expect(t, name, err, test.code, test.says)
				if err != nil && strings.Contains(err.Error(), parts[2]) {
					t.Errorf("%s: the error repeats the signature", name)
				}
			}
		}
		if p.Fetches() != 2 || other.Fetches() != 0 {
			t.Errorf("keys were fetched %d times, and %d times from a stranger; want the first fetch and one more", p.Fetches(), other.Fetches())
		}
	})
}

func TestClaims(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p := idp.Start(t)
		r := remoteFor(t, dfs.ProviderSettings{Issuer: p.URL, Audience: idp.Audience, NameClaim: "email", GroupsClaim: "realm.roles"})
		for _, test := range []struct {
			claims idp.Claims
			want   string
		}{
			{idp.Claims{"sub": "1", "email": "a@b", "email_verified": true, "realm": idp.Claims{"roles": []string{"x", "y"}}}, "{1 a@b [x y]}"},
			{idp.Claims{"sub": "1", "email": 7, "realm.roles": "x"}, "{1 1 [x]}"},
			{idp.Claims{"sub": "1", "realm": "x", "groups": []string{"x"}}, "{1 1 []}"},
		} {
			if got, err := r.Verify(t.Context(), p.Token(test.claims)); err != nil || fmt.Sprintf("{%s %s %s}", got.Subject, got.Name, got.Groups) != test.want {
				t.Errorf("%v: %v, %v; want %s", test.claims, got.Claims, err, test.want)
			}
		}
	})
}

func TestRotationOfSigningKeys(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p := idp.Start(t)
		r := remoteFor(t, dfs.ProviderSettings{Issuer: p.URL, Audience: idp.Audience})
		old := p.Token(idp.Claims{"sub": "job"})
		_, err := r.Verify(t.Context(), old)
		expect(t, "the first key", err, "", "")
		p.Rotate()
		var all sync.WaitGroup
		for range 20 {
			all.Go(func() {
				_, err := r.Verify(t.Context(), p.Token(idp.Claims{"sub": "job"}))
				expect(t, "the second key", err, "", "")
			})
		}
		all.Wait()
		_, err = r.Verify(t.Context(), old)
		expect(t, "the withdrawn key", err, dfs.Unauthenticated, "signature")
	})
}

func TestCodes(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p := idp.Start(t)
		r := remoteFor(t, dfs.ProviderSettings{Issuer: p.URL, ClientID: idp.ClientID})
		begin := func(more idp.Claims) Code {
			user := idp.Claims{"sub": "1", "preferred_username": "alice", "groups": []string{"staff"}}
			maps.Copy(user, more)
			p.SignIn(user)
			code := Code{Verifier: oauth2.GenerateVerifier(), Nonce: "nonce", RedirectURI: "https://dfs.example/ui/callback", ClientSecret: idp.ClientSecret}
			url, err := r.AuthorizationURL(t.Context(), code.RedirectURI, "state", code.Nonce, oauth2.S256ChallengeFromVerifier(code.Verifier))
			if err != nil {
				t.Fatal(err)
			}
			code.Code = p.Code(t, url)
			return code
		}
		spent := begin(nil)
		if got, err := r.Redeem(t.Context(), spent); err != nil || got.Name != "alice" || !slices.Equal(got.Groups, []string{"staff"}) {
			t.Fatalf("%+v, %v", got.Claims, err)
		}
		for name, test := range map[string]struct {
			claims idp.Claims
			change func(*Code)
			says   string
		}{
			"a spent code":            {change: func(c *Code) { *c = spent }, says: "invalid_grant"},
			"another verifier":        {change: func(c *Code) { c.Verifier = oauth2.GenerateVerifier() }, says: "invalid_grant"},
			"another redirect URI":    {change: func(c *Code) { c.RedirectURI += "2" }, says: "invalid_grant"},
			"another client secret":   {change: func(c *Code) { c.ClientSecret = "wrong" }, says: "invalid_client"},
			"another nonce":           {change: func(c *Code) { c.Nonce = "other" }, says: "nonce"},
			"no nonce":                {claims: idp.Claims{"nonce": nil}, says: "nonce"},
			"another client's token":  {claims: idp.Claims{"aud": []string{idp.ClientID, "x"}, "azp": "x"}, says: "issued to"},
			"UserInfo of another sub": {claims: idp.Claims{"userinfo": idp.Claims{"sub": "2"}}, says: "another subject"},
		} {
			code := begin(test.claims)
			if test.change != nil {
				test.change(&code)
			}
			_, err := r.Redeem(t.Context(), code)
			expect(t, name, err, dfs.Unauthenticated, test.says)
			if err != nil && strings.Contains(err.Error(), code.Code) || r.Problem() != "" {
				t.Errorf("%s: the error repeats the code, or the provider is blamed: %s", name, r.Problem())
			}
		}
	})
}

func TestASlowProviderHoldsUpOnlyWhatNeedsIt(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p := idp.Start(t)
		r := remoteFor(t, dfs.ProviderSettings{Issuer: p.URL, ClientID: idp.ClientID})
		expect(t, "probe", r.Probe(t.Context()), "", "")
		p.SetSlow(true)
		ctx, leave := context.WithCancel(t.Context())
		rejections := make(chan error, maxWaiting+1)
		for range maxWaiting + 1 {
			go func() {
				_, err := r.Redeem(ctx, Code{Code: "code"})
				rejections <- err
			}()
		}
		expect(t, "one login too many", <-rejections, dfs.Unreachable, "are waiting")
		_, err := r.Verify(t.Context(), p.Token(idp.Claims{"sub": "1", "aud": idp.ClientID}))
		expect(t, "a token with a known key", err, "", "")
		leave()
		for range maxWaiting {
			expect(t, "a caller who has left", <-rejections, dfs.Unreachable, "canceled")
		}

		expect(t, "probe", r.Probe(t.Context()), dfs.Unreachable, "corp")
		if r.Problem() == "" {
			t.Error("the timeout is not reported")
		}
		p.SetSlow(false)
		if err := r.Probe(t.Context()); err != nil || r.Problem() != "" {
			t.Errorf("when it is back: %v, %q", err, r.Problem())
		}
	})
}

func TestFetchesAreBounded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		p := idp.Start(t)
		var respond func(http.ResponseWriter) // set before each request
		server := &httptest.Server{Listener: port.Listen(t), Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/jwks" {
				_, _ = io.WriteString(w, p.JWKS())
				return
			}
			respond(w)
		})}}
		server.StartTLS()
		defer server.Close()
		ca := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
		says := func(format string, args ...any) func(http.ResponseWriter) {
			return func(w http.ResponseWriter) { fmt.Fprintf(w, format, args...) }
		}
		const document = `{"issuer":%q,"jwks_uri":%q,"authorization_endpoint":%q}`
		jwks := server.URL + "/jwks"
		for name, test := range map[string]struct {
			respond func(http.ResponseWriter)
			ca      string
			says    string
		}{
			"all is well":            {says(document, server.URL, jwks, server.URL), ca, ""},
			"an unknown CA":          {says(document, server.URL, jwks, server.URL), "", "certificate"},
			"another issuer":         {says(document, p.URL, jwks, server.URL), ca, "calls itself"},
			"keys over HTTP":         {says(document, server.URL, p.URL+"/jwks", server.URL), ca, "not an https:// URL"},
			"a script to sign in at": {says(document, server.URL, jwks, "javascript:x()"), ca, "authorization endpoint"},
			"no keys":                {says(document, server.URL, server.URL, server.URL), ca, "0 public signing keys"},
			"a web page":             {says("<html>"), ca, "no discovery document"},
			"too much":               {says("%s", strings.Repeat(" ", maxResponse+1)), ca, "more than"},
			"a redirect": {func(w http.ResponseWriter) {
				w.Header().Set("Location", jwks)
				w.WriteHeader(http.StatusFound)
			}, ca, "status 302"},
		} {
			respond = test.respond
			r := remoteFor(t, dfs.ProviderSettings{Issuer: server.URL, ClientID: "dfs", CA: test.ca})
			_, err := r.AuthorizationURL(t.Context(), "https://dfs.example", "s", "n", "c")
			if test.says == "" {
				expect(t, name, err, "", "")
			} else {
				expect(t, name, err, dfs.Unreachable, test.says)
			}
		}
		if p.Fetches() != 0 {
			t.Error("keys were fetched without TLS")
		}
	})
}

// The dialer's Control is only asked: nothing is dialled.
func TestLinkLocalAddressesAreRefused(t *testing.T) {
	control := newDialer(false).Control
	expect(t, "link-local", control("tcp", "169.254.0.1:443", nil), dfs.Forbidden, "link-local")
	expect(t, "loopback", control("tcp", "127.0.0.1:443", nil), "", "")
	if newDialer(true).Control != nil {
		t.Error("-allow-link-local has no effect")
	}
}

func TestSettings(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		for says, settings := range map[string]dfs.ProviderSettings{
			"must begin with https://": {Issuer: "http://id.example", Audience: "dfs"},
			"no user, query":           {Issuer: "https://id.example?x", Audience: "dfs"},
			"either a client ID":       {Issuer: "https://id.example", Audience: "dfs", ClientID: "dfs"},
			"90 days":                  {Issuer: "https://id.example", Audience: "dfs", MaxTTLSeconds: 90*86400 + 1},
			"no certificate":           {Issuer: "https://id.example", Audience: "dfs", CA: "text"},
			"0 public signing keys":    {Issuer: "kubernetes/serviceaccount", Audience: "dfs", JWKS: `{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}`},
			"private or symmetric":     {Issuer: "x", Audience: "dfs", JWKS: strings.Replace(idp.Start(t).JWKS(), "[", `[{"kty":"oct","k":"c2VjcmV0"},`, 1)},
		} {
			settings.Name = "corp"
			settings.SetDefaults()
			expect(t, says, Check(&settings), dfs.Invalid, says)
		}
	})
}
