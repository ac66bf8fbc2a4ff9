package federation

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/oauth2"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/test/testbed/idp"
	"github.com/dfs-go/dfs-go/test/testbed/port"
	"github.com/dfs-go/dfs-go/test/testbed/virtual"
)

// summary is what a login keeps of a token: name, groups, and why there are none.
func summary(v Verified) string {
	text := fmt.Sprintf("%s %v", v.Name, v.Groups)
	if v.GroupsUnknown {
		text += " unknown"
	}
	if v.GroupsOmitted {
		text += " omitted"
	}
	return text
}

// Each row has the settings of docs/sign-in.md, and a token in the shape that the provider documents.
func TestTokensOfKnownProviders(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		const (
			entra     = "https://login.microsoftonline.com/7f3c2a10-5b1e-4c7d-9a44-0e2d6b8c1f55/v2.0"
			entraUser = `"sub":"Xk3q9Zr0uVb","oid":"0b7e","tid":"7f3c2a10-5b1e-4c7d-9a44-0e2d6b8c1f55","ver":"2.0","name":"Alice Example","preferred_username":"alice@example.com","email":"alice@example.com"`
			google    = "https://accounts.google.com"
			atGoogle  = `"sub":"110169484474386276334","azp":"dfs","name":"Alice Example","email":"alice@example.com"`
			gitLabJob = `"sub":"project_path:acme/site:ref_type:branch:ref:main","project_path":"acme/site","ref":"main","ref_protected":"true","runner_id":1`
		)
		people := func(issuer, groupsClaim string) dfs.ProviderSettings {
			return dfs.ProviderSettings{Issuer: issuer, ClientID: "dfs", GroupsClaim: groupsClaim}
		}
		workloads := func(issuer, groupsClaim string) dfs.ProviderSettings {
			return dfs.ProviderSettings{Issuer: issuer, Audience: "dfs", GroupsClaim: groupsClaim}
		}
		trusting := people(entra, "email")
		trusting.TrustEmail = true
		byAddress := people(google, "")
		byAddress.NameClaim = "email"
		p := idp.Start(t)
		for name, test := range map[string]struct {
			settings       dfs.ProviderSettings
			claims         string
			want, caveat   string
			email, trusted bool // an address is shown; it counts for policies
		}{
			"Keycloak": {
				settings: people("https://id.example.com/realms/corp", ""), want: "alice [/staff /staff/ops]", email: true, trusted: true,
				claims: `"sub":"5d0c","typ":"ID","azp":"dfs","preferred_username":"alice","email":"alice@example.com","email_verified":true,"groups":["/staff","/staff/ops"]`,
			},
			"Keycloak, with roles": {
				settings: people("https://id.example.com/realms/corp", "realm_access.roles"), want: "alice [staff]",
				claims: `"sub":"5d0c","preferred_username":"alice","realm_access":{"roles":["staff"]}`,
			},
			"Authentik": {
				settings: people("https://id.example.com/application/o/dfs/", ""), want: "alice [staff]", email: true,
				claims: `"sub":"9a1f","name":"Alice Example","preferred_username":"alice","nickname":"alice","email":"alice@example.com","email_verified":false,"groups":["staff"]`,
			},
			"Entra ID":              {settings: people(entra, "roles"), claims: entraUser + `,"roles":["staff"]`, want: "alice@example.com [staff]", email: true},
			"Entra ID, with groups": {settings: people(entra, ""), claims: entraUser + `,"groups":["c2e1"]`, want: "alice@example.com [c2e1]", email: true},
			"Entra ID, overage": {
				settings: people(entra, ""), want: "alice@example.com [] unknown", caveat: "overage", email: true,
				claims: entraUser + `,"_claim_names":{"groups":"src1"},"_claim_sources":{"src1":{"endpoint":"https://graph.example/groups"}}`,
			},
			"Entra ID, hasgroups":          {settings: people(entra, ""), claims: entraUser + `,"hasgroups":true`, want: "alice@example.com [] unknown", caveat: "overage", email: true},
			"Entra ID, by address":         {settings: people(entra, "email"), claims: entraUser, want: "alice@example.com [] unknown", caveat: "--trust-email", email: true},
			"Entra ID, verified domain":    {settings: people(entra, "email"), claims: entraUser + `,"xms_edov":true`, want: "alice@example.com [alice@example.com]", email: true, trusted: true},
			"Entra ID, trusted":            {settings: trusting, claims: entraUser, want: "alice@example.com [alice@example.com]", email: true, trusted: true},
			"trusted, and not verified":    {settings: trusting, claims: entraUser + `,"email_verified":false`, want: "alice@example.com []", caveat: "has not verified", email: true},
			"Google":                       {settings: people(google, "hd"), claims: atGoogle + `,"email_verified":true,"hd":"example.com"`, want: "110169484474386276334 [example.com]", email: true, trusted: true},
			"Google, by address":           {settings: people(google, "email"), claims: atGoogle + `,"email_verified":"true"`, want: "110169484474386276334 [alice@example.com]", email: true, trusted: true},
			"Google, not verified":         {settings: people(google, "email"), claims: atGoogle + `,"email_verified":"false"`, want: "110169484474386276334 []", caveat: "has not verified", email: true},
			"named by an address":          {settings: byAddress, claims: atGoogle + `,"email_verified":true,"groups":[]`, want: "alice@example.com []", email: true, trusted: true},
			"named by an unverified one":   {settings: byAddress, claims: atGoogle + `,"email_verified":false,"groups":[]`, want: "110169484474386276334 []", email: true},
			"a phone that is not verified": {settings: people(google, "phone_number"), claims: `"sub":"1","phone_number":"+1555","phone_number_verified":false`, want: "1 []", caveat: "has not verified"},
			"Zitadel": {
				settings: people("https://id.example.com", "urn:zitadel:iam:org:project:roles"), want: "1 [ops staff]",
				claims: `"sub":"1","urn:zitadel:iam:org:project:roles":{"staff":{"2216":"example.com"},"ops":{"2216":"example.com"},"admin":false}`,
			},
			"GitHub Actions": {
				settings: workloads("https://token.actions.githubusercontent.com", "repository_id"), want: "repo:acme@123/site@456:ref:refs/heads/main [456]",
				claims: `"sub":"repo:acme@123/site@456:ref:refs/heads/main","repository":"acme/site","repository_id":"456","event_name":"push"`,
			},
			"GitLab": {
				settings: workloads("https://gitlab.example.com", "environment"), want: "project_path:acme/site:ref_type:branch:ref:main [production]",
				claims: gitLabJob + `,"environment":"production","environment_protected":"true"`,
			},
			"GitLab, no environment": {settings: workloads("https://gitlab.example.com", "environment"), claims: gitLabJob, want: "project_path:acme/site:ref_type:branch:ref:main []"},
			"Kubernetes": {
				settings: workloads("https://kubernetes.default.svc", "kubernetes.io.namespace"), want: "system:serviceaccount:logs:default [logs]",
				claims: `"sub":"system:serviceaccount:logs:default","aud":["dfs"],"kubernetes.io":{"namespace":"logs"}`,
			},
		} {
			settings := test.settings
			settings.Name = "corp"
			settings.SetDefaults()
			expect(t, name, Check(&settings), "", "")
			settings.JWKS = p.JWKS() // so the real issuer is never asked
			claims := idp.Claims{"iss": settings.Issuer, "aud": "dfs"}
			if err := json.Unmarshal([]byte("{"+test.claims+"}"), &claims); err != nil {
				t.Fatal(name, err)
			}
			got, err := New(port.Network(t), false, time.Now).Of(&access.Provider{ProviderSettings: settings}).Verify(t.Context(), p.Token(claims))
			if err != nil {
				t.Fatal(name, err)
			}
			if summary(got) != test.want || !strings.Contains(got.Caveat, test.caveat) || test.caveat == "" && got.Caveat != "" {
				t.Errorf("%s: %s, %q; want %s, %q", name, summary(got), got.Caveat, test.want, test.caveat)
			}
			forPolicies := strings.Contains(string(got.Profile.ForPolicies), "email=")
			if (got.Profile.Email != "") != test.email || got.Profile.EmailVerified != test.trusted || forPolicies != test.trusted {
				t.Errorf("%s: %+v", name, got.Profile)
			}
		}
	})
}

func TestWhenUserInfoIsAsked(t *testing.T) {
	virtual.Parallel(t, func(t *testing.T) {
		p := idp.Start(t)
		unasked := idp.Claims{"sub": "another"} // a login that asks for it fails
		known := func(string) bool { return true }
		for name, test := range map[string]struct {
			groupsClaim string
			user        idp.Claims
			code        Code
			want        string
		}{
			"all is in the token":   {"roles", idp.Claims{"preferred_username": "a", "roles": "x", "userinfo": unasked}, Code{}, "a [x]"},
			"no rule names a group": {"roles", idp.Claims{"preferred_username": "a", "userinfo": unasked}, Code{GroupsUnused: true}, "a [] omitted"},
			"the user has a name":   {"roles", idp.Claims{"roles": "x", "userinfo": unasked}, Code{HasKey: known}, "1 [x]"},
			"overage":               {"groups", idp.Claims{"hasgroups": true, "userinfo": unasked}, Code{HasKey: known}, "1 [] unknown"},
			"a new user":            {"roles", idp.Claims{"roles": "x", "userinfo": idp.Claims{"preferred_username": "a"}}, Code{}, "a [x]"},
			"no groups anywhere":    {"groups", idp.Claims{}, Code{}, "1 [] omitted"},
			"an empty list":         {"groups", idp.Claims{"groups": []string{}}, Code{}, "1 []"},

			"it verifies the address":     {"email", idp.Claims{"email": "a@x", "userinfo": idp.Claims{"email_verified": true}}, Code{}, "1 [a@x]"},
			"it verifies another address": {"email", idp.Claims{"email": "a@x", "userinfo": idp.Claims{"email": "b@x", "email_verified": true}}, Code{}, "1 [] omitted"},
			"it has an unverified one":    {"email", idp.Claims{"email_verified": true, "userinfo": idp.Claims{"email": "b@x", "email_verified": false}}, Code{}, "1 []"},
		} {
			r := remoteFor(t, dfs.ProviderSettings{Issuer: p.URL, ClientID: idp.ClientID, GroupsClaim: test.groupsClaim})
			test.user["sub"] = "1"
			p.SignIn(test.user)
			code := test.code
			code.Verifier, code.Nonce, code.RedirectURI, code.ClientSecret = oauth2.GenerateVerifier(), "nonce", "https://dfs.example/ui/callback", idp.ClientSecret
			url, err := r.AuthorizationURL(t.Context(), code.RedirectURI, "state", code.Nonce, oauth2.S256ChallengeFromVerifier(code.Verifier))
			if err != nil {
				t.Fatal(err)
			}
			if strings.Contains(url, "email") != (test.groupsClaim == "email") {
				t.Errorf("%s: the scopes of %s", name, url)
			}
			code.Code = p.Code(t, url)
			got, err := r.Redeem(t.Context(), code)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			} else if summary(got) != test.want {
				t.Errorf("%s: %s; want %s", name, summary(got), test.want)
			}
		}

		r := remoteFor(t, dfs.ProviderSettings{Issuer: p.URL, ClientID: idp.ClientID})
		refusing := func(code Code) error {
			return r.complete(t.Context(), code, p.URL+"/userinfo", "no access token", claimSet{"sub": []byte(`"1"`)})
		}
		expect(t, "it fails, and only the name is missing", refusing(Code{GroupsUnused: true}), "", "")
		expect(t, "it fails, and the groups are missing", refusing(Code{}), dfs.Unreachable, "401")
	})
}
