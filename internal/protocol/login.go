package protocol

import (
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// CallbackPath, behind the URL of the dashboard, is the redirect URI of a login.
const CallbackPath = "/ui/callback"

// Session is what is asked of a temporary credential. It is the body of POST /credentials/temporary.
type Session struct {
	TTLSeconds int64  `json:"ttl_seconds,omitempty"`
	Policy     string `json:"session_policy,omitempty"` // narrows what the credential may do
	Buckets    string `json:"buckets,omitempty"`        // the directory of the buckets that Policy names
	Name       string `json:"session_name,omitempty"`
}

// TemporaryCredential describes a credential that expires, without its secrets.
type TemporaryCredential struct {
	ID            string    `json:"id"`
	Key           dfs.KeyID `json:"key"`
	Created       time.Time `json:"created"`
	Expires       time.Time `json:"expires"`
	Login         bool      `json:"login,omitempty"` // it is accepted wherever a key is; else by S3 only
	SessionPolicy bool      `json:"session_policy,omitempty"`
	SessionName   string    `json:"session_name,omitempty"`

	Rights *CredentialRights `json:"rights,omitempty"` // only in a TemporaryReply
}

// CredentialRights is what a temporary credential has at present.
type CredentialRights struct {
	Groups       []string `json:"groups,omitempty"`
	Grants       []string `json:"grants,omitempty"`
	SharedGroups bool     `json:"shared_groups,omitempty"` // a workload's, which may be those of another job's token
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
	Text            string             `json:"text,omitempty"` // of a login: it is used like a key
	User            *dfs.FederatedUser `json:"user,omitempty"`
	Audience        string             `json:"audience,omitempty"`
}

// LoginOptions answers GET /login.
type LoginOptions struct {
	DashboardURL string   `json:"dashboard_url,omitempty"` // of the NameNode that answers
	Providers    []string `json:"providers"`               // at which people sign in
}

// AuthorizeRequest is the body of POST /login/authorize, which begins an OpenID Connect login with a code.
type AuthorizeRequest struct {
	Provider     string `json:"provider" dfs:"required"`
	DashboardURL string `json:"dashboard_url" dfs:"required"`
	State        string `json:"state" dfs:"required"`
	Nonce        string `json:"nonce" dfs:"required"`
	Challenge    string `json:"challenge" dfs:"required"` // of PKCE, with the method S256
	TTLSeconds   int64  `json:"ttl_seconds,omitempty"`    // only checked, before the user is sent away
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

// JWTRequest is the body of POST /login/token.
type JWTRequest struct {
	Session
	Token string `json:"token" dfs:"required"`
	Login bool   `json:"login,omitempty"` // else the credential opens S3 only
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

// RuleRequest is the body of POST /oidc/rules.
type RuleRequest struct {
	Provider string `json:"provider" dfs:"required"`
	dfs.ProviderRule
	Revoke bool `json:"revoke,omitempty"` // else the grants are given
}

// CheckRequest is the body of POST /oidc/check.
type CheckRequest struct {
	Provider string `json:"provider" dfs:"required"`
	Token    string `json:"token" dfs:"required"`
}

// CheckReply says what a login with a token would give.
type CheckReply struct {
	Claims  string    `json:"claims,omitempty"` // of a valid token, in JSON
	Key     dfs.KeyID `json:"key,omitempty"`
	Groups  []string  `json:"groups,omitempty"` // that rules name
	Grants  []string  `json:"grants,omitempty"`
	Problem string    `json:"problem,omitempty"` // why the login would be refused
}
