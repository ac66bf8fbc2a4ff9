package admin

import (
	"context"
	"encoding/json"
	"time"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/internal/rpc/leader"
)

// This file manages single sign-on: the OpenID Connect providers that the cluster trusts, and the rules that give
// grants to their users. All of it needs a secured cluster.

// Provider is an OpenID Connect provider: one with a ClientID for people, or with an Audience for workloads.
type Provider struct {
	Name         string        `json:"name"`
	Issuer       string        `json:"issuer"`
	ClientID     string        `json:"client_id,omitempty"`
	ClientSecret string        `json:"-"` // never returned
	Audience     string        `json:"audience,omitempty"`
	CA           string        `json:"ca,omitempty"`     // PEM, trusted in place of the system's certificates
	JWKS         string        `json:"jwks,omitempty"`   // only with Audience: fixed signing keys; none are fetched
	Scopes       []string      `json:"scopes,omitempty"` // besides openid and profile
	NameClaim    string        `json:"name_claim"`       // "" means preferred_username, and sub for workloads
	GroupsClaim  string        `json:"groups_claim"`     // "" means groups
	MaxTTL       time.Duration `json:"max_ttl_ns"`       // of a credential; 0 means 12 hours
	// TrustEmail accepts an email address even if the token lacks the claim email_verified.
	TrustEmail bool `json:"trust_email,omitempty"`

	Rules   []Rule `json:"rules"`             // ignored by SetProvider
	Problem string `json:"problem,omitempty"` // why the last request to the provider failed; ignored by SetProvider
}

// Rule gives grants to the users in a group, or to those whose subject matches a pattern, in which *
// stands for any text.
type Rule struct {
	Group   string   `json:"group,omitempty"`
	Subject string   `json:"subject,omitempty"`
	Grants  []string `json:"grants"` // as those of a Key; {user} in a path is the name of the user's key
}

// User is the person or workload for whom a key stands.
type User struct {
	Provider string `json:"provider"`
	Issuer   string `json:"issuer"`
	Subject  string `json:"sub"`
	// Groups come from a person's last login, or from a workload's credential. Only groups that a rule named are kept.
	Groups []string `json:"groups,omitempty"`

	Workload      bool      `json:"workload,omitempty"` // its provider has an Audience
	Name          string    `json:"name,omitempty"`     // Name and Email are a person's, as the provider gave them
	Email         string    `json:"email,omitempty"`
	EmailVerified bool      `json:"email_verified,omitempty"`
	LastLogin     time.Time `json:"last_login,omitzero"` // when it last got a credential
}

// SetProvider adds a provider, or replaces all its settings and keeps its rules. A provider that does not
// respond is stored all the same, with a warning. Errors: client.ErrInvalid, client.ErrExists.
func (c *Client) SetProvider(ctx context.Context, p Provider) (Change, error) {
	return c.change(ctx, protocol.SetProvider, protocol.ProviderRequest{ClientSecret: p.ClientSecret,
		Name: p.Name, Issuer: p.Issuer, ClientID: p.ClientID, Audience: p.Audience, CA: p.CA, JWKS: p.JWKS, Scopes: p.Scopes,
		NameClaim: p.NameClaim, GroupsClaim: p.GroupsClaim, MaxTTLSeconds: wholeSeconds(p.MaxTTL), TrustEmail: p.TrustEmail})
}

// RemoveProvider deletes a provider, its rules, and the credentials of its users. Their keys stay, without
// grants. Errors: client.ErrNotFound.
func (c *Client) RemoveProvider(ctx context.Context, name string) (Change, error) {
	return c.change(ctx, protocol.RemoveProvider, protocol.NameRequest{Name: name})
}

// Providers returns all providers, sorted by name.
func (c *Client) Providers(ctx context.Context) ([]Provider, error) {
	var reply protocol.ProvidersReply
	if err := c.call(ctx, protocol.ListProviders, leader.Request{Out: &reply}); err != nil {
		return nil, err
	}
	all := []Provider{}
	for _, p := range reply.Providers {
		rules := []Rule{}
		for _, rule := range p.Rules {
			rules = append(rules, Rule(rule))
		}
		all = append(all, Provider{
			Name: p.Name, Issuer: p.Issuer, ClientID: p.ClientID, Audience: p.Audience, CA: p.CA, JWKS: p.JWKS, Scopes: p.Scopes,
			NameClaim: p.NameClaim, GroupsClaim: p.GroupsClaim, MaxTTL: p.MaxTTL(), TrustEmail: p.TrustEmail, Rules: rules, Problem: p.Problem,
		})
	}
	return all, nil
}

// GrantRule gives grants to a group or to subjects. A group that no rule has named before counts from
// each user's next login. Errors: client.ErrNotFound, client.ErrInvalid.
func (c *Client) GrantRule(ctx context.Context, provider string, rule Rule) (Change, error) {
	return c.change(ctx, protocol.ChangeRule, protocol.RuleRequest{Provider: provider, ProviderRule: dfs.ProviderRule(rule)})
}

// RevokeRule takes grants away at once; each must be written as it was granted. Errors: client.ErrNotFound.
func (c *Client) RevokeRule(ctx context.Context, provider string, rule Rule) (Change, error) {
	return c.change(ctx, protocol.ChangeRule, protocol.RuleRequest{Provider: provider, ProviderRule: dfs.ProviderRule(rule), Revoke: true})
}

// TokenCheck is what a login with a token would give.
type TokenCheck struct {
	Claims  json.RawMessage `json:"claims,omitempty"` // of a valid token
	Key     string          `json:"key,omitempty"`
	Groups  []string        `json:"groups,omitempty"` // the token's groups that some rule names
	Grants  []string        `json:"grants,omitempty"`
	Problem string          `json:"problem,omitempty"` // why the login would be refused
}

// CheckToken verifies a JWT for a provider, and changes nothing. Errors: client.ErrNotFound.
func (c *Client) CheckToken(ctx context.Context, provider, jwt string) (TokenCheck, error) {
	var reply protocol.CheckReply
	err := c.call(ctx, protocol.CheckToken, leader.Request{Body: protocol.CheckRequest{Provider: provider, Token: jwt}, Out: &reply})
	return TokenCheck{Claims: json.RawMessage(reply.Claims), Key: string(reply.Key), Groups: reply.Groups, Grants: reply.Grants, Problem: reply.Problem}, err
}

// LoginOptions says where people can sign in.
type LoginOptions struct {
	DashboardURL string   `json:"dashboard_url,omitempty"` // of the NameNode that answered
	Providers    []string `json:"providers"`               // the names of those with a client ID
}

// LoginOptions returns where people can sign in. It needs no credential.
func (c *Client) LoginOptions(ctx context.Context) (options LoginOptions, err error) {
	err = c.call(ctx, protocol.GetLoginOptions, leader.Request{Out: &options})
	return options, err
}
