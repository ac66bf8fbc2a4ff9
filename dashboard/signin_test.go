package dashboard_test

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"
	"testing"

	"github.com/dfs-go/dfs-go/client/admin"
	"github.com/dfs-go/dfs-go/namenode"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/inproc"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

const dashboardURL = "https://files.example.com"

type fields map[string]any

func (s *site) body(f fields) io.Reader {
	content, err := json.Marshal(f)
	must(s.t, err)
	return bytes.NewReader(content)
}

// beginSignIn does what the page and the browser do, and returns the body that redeems the code.
func (s *site) beginSignIn(provider *idp.Provider) fields {
	s.t.Helper()
	verifier, nonce := rand.Text()+rand.Text(), rand.Text()
	hash := sha256.Sum256([]byte(verifier))
	request := fields{"provider": "team", "state": rand.Text(), "nonce": nonce, "challenge": base64.RawURLEncoding.EncodeToString(hash[:])}
	var begun struct{ URL string }
	must(s.t, json.Unmarshal(s.expect(200, "files.example.com%2Fui%2Fcallback", "PUT signin/authorize", s.body(request)), &begun))
	return fields{"provider": "team", "code": provider.Code(s.t, begun.URL), "verifier": verifier, "nonce": nonce, "issuer": provider.URL}
}

func (s *site) signIn(provider *idp.Provider) (authorization string) {
	s.t.Helper()
	var issued struct{ Credential string }
	must(s.t, json.Unmarshal(s.expect(200, `"user":"team.alice"`, "PUT signin/redeem", s.body(s.beginSignIn(provider))), &issued))
	return "Authorization: Bearer " + issued.Credential
}

func TestSignIn(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		s := start(t, inproc.Config{NameNodes: 1, DataNodes: 3, Change: func(c *namenode.Config) { c.DashboardURL = dashboardURL }})
		provider, operator, boss := idp.Start(t), admin.New(s.operator), s.key("boss", "admin")
		provider.SignIn(idp.Claims{"sub": "1", "preferred_username": "alice", "email": "a.smith@example.com", "groups": []string{"staff"}})
		_, err := operator.SetProvider(t.Context(), admin.Provider{Name: "team", Issuer: provider.URL, ClientID: idp.ClientID, ClientSecret: idp.ClientSecret})
		must(t, err)
		_, err = operator.GrantRule(t.Context(), "team", admin.Rule{Group: "staff", Grants: []string{"write:/home/{user}"}})
		must(t, err)

		s.expect(200, `{"login":true,"sign_in_url":"`+dashboardURL+`"}`, "GET session", nil)
		s.expect(200, `"providers":["team"]`, "GET signin/providers", nil)
		s.expect(200, "default-src 'none'; script-src 'self';", "GET /ui/callback?code=x&state=y", nil)
		s.expect(404, "other", "PUT signin/authorize", s.body(fields{"provider": "other", "state": rand.Text(), "nonce": rand.Text(), "challenge": strings.Repeat("a", 43)}))
		s.expect(400, "", "PUT signin/redeem", strings.NewReader("{"))
		s.expect(413, "", "PUT signin/redeem", s.body(fields{"code": strings.Repeat("x", 20_000)}))

		// What is refused here does not use up the code.
		pending := s.beginSignIn(provider)
		plain := strings.Replace(s.url, "https:", "http:", 1)
		s.expect(403, "in the clear", "PUT "+plain+"/ui/api/signin/redeem", s.body(pending), elsewhere)
		s.expect(403, "another origin", "PUT signin/redeem", s.body(pending), "Origin: https://evil.example")
		pending["issuer"] = "https://other.example"
		s.expect(401, "issuer", "PUT signin/redeem", s.body(pending))
		pending["issuer"] = provider.URL
		s.expect(200, "dfs-key-1-", "PUT signin/redeem", s.body(pending), elsewhere)
		s.expect(401, "", "PUT signin/redeem", s.body(pending))

		alice := s.signIn(provider)
		s.expect(200, `"sub":"1"`, "GET session", nil, alice)
		s.expect(200, "", "PUT content?path=/home/team.alice/a", strings.NewReader("a"), alice)
		s.expect(200, "a", s.downloadToken("/home/team.alice/a", alice), nil)
		s.expect(200, `"seen":2}`, "GET temporary", nil, alice)
		s.expect(200, `"rows":[]`, "GET temporary", nil, s.key("bob", "read:/"))
		s.expect(200, `"rows":[{"id":"team.alice"`, "GET keys?text=Smith", nil, boss)
		s.expect(200, `"rows":[]`, "GET keys?text=jones", nil, boss)
		s.expect(403, "", "POST keys/disable?id=boss", nil, alice)
		s.expect(200, "", "POST keys/disable?id=team.alice", nil, boss)
		s.expect(401, "", "GET list?path=/", nil, alice)
		s.expect(403, "disabled", "PUT signin/redeem", s.body(s.beginSignIn(provider)))
		s.expect(200, "", "POST keys/enable?id=team.alice", nil, boss)

		s.expect(400, "only a temporary", "POST logout", nil, boss)
		s.expect(200, "", "POST keys/disable?id=team.alice", nil, boss)
		s.expect(200, "", "POST logout", nil, alice)
		s.expect(200, "", "POST keys/enable?id=team.alice", nil, boss)
		s.expect(401, "", "GET list?path=/", nil, alice)
		s.expect(200, `"seen":1}`, "GET temporary?key=team.alice", nil, boss)

		// The browser is not sent to a provider that has only just failed.
		provider.SetDown(true)
		begin := fields{"provider": "team", "state": rand.Text(), "nonce": rand.Text(), "challenge": strings.Repeat("a", 43)}
		s.expect(503, "cannot be used at the moment", "PUT signin/authorize", s.body(begin))
	})
}
