package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CallbackPath is appended to the URL of the dashboard to form the redirect URI of an OpenID Connect login.
const CallbackPath = "/ui/callback"

// Session holds the options for issuing a temporary credential. It is the body of POST /credentials/temporary, and
// part of a JWTRequest. The name comes from the role session of AWS STS, and has nothing to do with the session of a
// mount.
type Session struct {
	TTLSeconds int64  `json:"ttl_seconds,omitempty"`    // how long the credential lasts; 0 for the default
	Policy     string `json:"session_policy,omitempty"` // an IAM policy that narrows what the credential may do
	Buckets    string `json:"buckets,omitempty"`        // the directory of the buckets that Policy names
	Name       string `json:"session_name,omitempty"`   // a label for the audit log
}

// TemporaryCredential describes a credential that expires, without its secrets.
type TemporaryCredential struct {
	ID            string    `json:"id"`  // its S3 access key ID
	Key           dfs.KeyID `json:"key"` // the user's key that it stands for
	Created       time.Time `json:"created"`
	Expires       time.Time `json:"expires"`
	Login         bool      `json:"login,omitempty"`          // all protocols accept it, and not only S3
	SessionPolicy bool      `json:"session_policy,omitempty"` // it was issued with a Session.Policy
	SessionName   string    `json:"session_name,omitempty"`

	Rights *CredentialRights `json:"rights,omitempty"` // only in a TemporaryReply
}

// CredentialRights is the groups and grants that a temporary credential has at present.
type CredentialRights struct {
	Groups []string `json:"groups,omitempty"`
	Grants []string `json:"grants,omitempty"`
	// SharedGroups warns that Groups may not come from the JWT for which this credential was issued. It is set only
	// for a credential that a workload, such as a CI job, got below feature level 9. All such credentials of one JWT
	// subject share the groups of that subject's latest JWT, which another job may have presented.
	SharedGroups bool `json:"shared_groups,omitempty"`
}

// TemporaryReply answers GET /credentials/temporary.
type TemporaryReply struct {
	Credentials []TemporaryCredential `json:"credentials"`
}

// Issued is a new temporary credential with its secrets.
type Issued struct {
	TemporaryCredential
	SecretAccessKey string             `json:"secret_access_key"`
	SessionToken    string             `json:"session_token"`
	Text            string             `json:"text,omitempty"` // with Login: what a client uses in place of a key
	User            *dfs.FederatedUser `json:"user,omitempty"`
	Audience        string             `json:"audience,omitempty"` // the audience for which the JWT was accepted
}

// LoginOptions answers GET /login.
type LoginOptions struct {
	DashboardURL string   `json:"dashboard_url,omitempty"` // of the NameNode that answers
	Providers    []string `json:"providers"`               // the identity providers at which people sign in
}

// AuthorizeRequest is the body of POST /login/authorize, which begins an OpenID Connect login with a code.
type AuthorizeRequest struct {
	Provider     string `json:"provider" dfs:"required"`
	DashboardURL string `json:"dashboard_url" dfs:"required"`
	State        string `json:"state" dfs:"required"`
	Nonce        string `json:"nonce" dfs:"required"`
	Challenge    string `json:"challenge" dfs:"required"` // of PKCE, with the method S256
	TTLSeconds   int64  `json:"ttl_seconds,omitempty"`    // only validated here, to fail before the redirect
}

// AuthorizeReply says where the browser has to go.
type AuthorizeReply struct {
	URL string `json:"url"`
}

// CodeRequest is the body of POST /login/code, which exchanges the provider's code for a credential.
type CodeRequest struct {
	Provider     string `json:"provider" dfs:"required"`
	DashboardURL string `json:"dashboard_url" dfs:"required"`
	Code         string `json:"code" dfs:"required"`
	Verifier     string `json:"verifier" dfs:"required"` // of PKCE: the secret behind the Challenge
	Nonce        string `json:"nonce" dfs:"required"`
	TTLSeconds   int64  `json:"ttl_seconds,omitempty"`
	Issuer       string `json:"issuer,omitempty"` // the parameter iss that came with the code (RFC 9207)
}

// JWTRequest is the body of POST /login/token, which exchanges a provider's JWT for a temporary credential.
type JWTRequest struct {
	Session
	Token string `json:"token" dfs:"required"`
	Login bool   `json:"login,omitempty"` // ask for a credential for all protocols, and not only for S3
}

// ProviderRequest is the body of POST /oidc/providers.
type ProviderRequest struct {
	dfs.ProviderSettings
	ClientSecret string `json:"client_secret,omitempty"`
}

// Provider is an identity provider as GET /oidc/providers shows it.
type Provider struct {
	dfs.ProviderSettings
	Rules   []dfs.ProviderRule `json:"rules,omitempty"`
	Problem string             `json:"problem,omitempty"` // why the last request to it failed
}

// ProvidersReply answers GET /oidc/providers.
type ProvidersReply struct {
	Providers []Provider `json:"providers"`
}

// RuleRequest is the body of POST /oidc/rules. It gives the grants of a rule to a provider's users, or revokes them.
type RuleRequest struct {
	Provider string `json:"provider" dfs:"required"`
	dfs.ProviderRule
	Revoke bool `json:"revoke,omitempty"`
}

// CheckRequest is the body of POST /oidc/check.
type CheckRequest struct {
	Provider string `json:"provider" dfs:"required"`
	Token    string `json:"token" dfs:"required"`
}

// CheckReply says what a login with a token would give.
type CheckReply struct {
	Claims  string    `json:"claims,omitempty"` // the token's claims in JSON, if the token is valid
	Key     dfs.KeyID `json:"key,omitempty"`
	Groups  []string  `json:"groups,omitempty"` // the token's groups, as far as the provider's rules name them
	Grants  []string  `json:"grants,omitempty"`
	Problem string    `json:"problem,omitempty"` // why the login would be refused
}
