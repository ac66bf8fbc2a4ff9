package security

import (
	"cmp"
	"context"
	"crypto/hmac"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/dfs-go/dfs-go/fsm"
	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/health"
	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/protocol"
	"github.com/dfs-go/dfs-go/namenode/internal/api"
	"github.com/dfs-go/dfs-go/namenode/internal/api/federation"
	"github.com/dfs-go/dfs-go/namenode/internal/leader"
)

// This file serves 'dfs admin oidc': the OpenID Connect providers, and their rules, which give grants to users.

// probeRound is how often the leader asks package federation which providers are due for a probe.
const probeRound = time.Second

// providerLabel is the label under which a provider's client secret is sealed. Messages name the secret by it.
func providerLabel(name string) string { return "the client secret of provider " + name }

func (s *Security) allProviders() (all []*access.Provider) {
	s.State.Read(func(state *fsm.State) { all = state.Providers() })
	return all
}

func (s *Security) provider(name string) (p *access.Provider, err error) {
	s.State.Read(func(state *fsm.State) { p, err = state.Provider(name) })
	return p, err
}

func shownRules(p *access.Provider) (rules []dfs.ProviderRule) {
	for _, rule := range p.Rules {
		rules = append(rules, dfs.ProviderRule{Group: rule.Group, Subject: rule.Subject, Grants: dfs.FormatGrants(rule.Grants)})
	}
	return rules
}

func (s *Security) listProviders(*api.Request) (api.Reply, error) {
	reply := protocol.ProvidersReply{Providers: []protocol.Provider{}}
	for _, p := range s.allProviders() {
		reply.Providers = append(reply.Providers, protocol.Provider{ProviderSettings: p.ProviderSettings, Rules: shownRules(p), Problem: s.providers.Of(p).Problem()})
	}
	return api.OK(reply), nil
}

// setProvider adds a provider, or replaces its settings. A provider that cannot be reached causes only a warning,
// because a restore must work without it. Only a change of the issuer is checked with the provider beforehand.
func (s *Security) setProvider(c *api.Request) (api.Reply, error) {
	var request protocol.ProviderRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	request.SetDefaults()
	if err := federation.Check(&request.ProviderSettings); err != nil {
		return api.Reply{}, err
	}
	c.Subject = request.Name
	command := &fsm.SetProvider{Settings: request.ProviderSettings}
	if request.ClientSecret != "" {
		if request.ClientID == "" || len(request.ClientSecret) > dfs.MaxClientSecret {
			return api.Reply{}, dfs.Errorf(dfs.Invalid, "a client secret needs a client ID, and has at most %d bytes", dfs.MaxClientSecret)
		}
		sealed, err := s.Guard.Keyring().SealText(providerLabel(request.Name), request.ClientSecret)
		if err != nil {
			return api.Reply{}, err
		}
		command.ClientSecret = sealed
	}
	old, err := s.provider(request.Name)
	existed := err == nil
	otherIssuer := existed && old.Issuer != request.Issuer
	if otherIssuer {
		if err := s.providers.CheckIssuer(c.Context(), request.ProviderSettings); err != nil {
			return api.Reply{}, err
		}
	}
	result, response, err := s.change(c, command, endTokensIfNeeded)
	if err != nil {
		return api.Reply{}, err
	}
	response.Unchanged = existed && s.hasSettings(old, &request)
	if otherIssuer {
		response.Warnings = append(response.Warnings, fmt.Sprintf("the issuer was %q: the change has ended all credentials of its users (%d), and their keys have no grants until it is set again",
			old.Issuer, result.Count))
	}
	if p, err := s.provider(request.Name); err == nil { // else it was removed meanwhile
		if err := s.providers.Of(p).Probe(c.Context()); err != nil {
			response.Warnings = append(response.Warnings, dfs.MessageOf(err))
		}
	}
	if request.ClientID != "" && s.DashboardURL == "" {
		response.Warnings = append(response.Warnings, "people can sign in only once the servers have --dashboard-url")
	}
	return api.OK(response), nil
}

// hasSettings tells whether a provider has the settings and the client secret of a request.
func (s *Security) hasSettings(p *access.Provider, request *protocol.ProviderRequest) bool {
	old := p.ProviderSettings
	if !slices.Equal(old.Scopes, request.Scopes) {
		return false
	}
	old.Scopes = request.Scopes // DeepEqual would tell an empty list from nil
	if !reflect.DeepEqual(old, request.ProviderSettings) {
		return false
	}
	if p.ClientSecret.Text == "" {
		return request.ClientSecret == ""
	}
	secret, err := s.Guard.Keyring().OpenText(providerLabel(p.Name), p.ClientSecret)
	return err == nil && hmac.Equal([]byte(secret), []byte(request.ClientSecret))
}

func (s *Security) removeProvider(c *api.Request) (api.Reply, error) {
	var request protocol.NameRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	if err := dfs.CheckProviderName(request.Name); err != nil {
		return api.Reply{}, err
	}
	c.Subject = request.Name
	_, response, err := s.change(c, &fsm.RemoveProvider{Name: request.Name}, endTokensIfNeeded)
	return api.OK(response), err
}

func (s *Security) changeRule(c *api.Request) (api.Reply, error) {
	var request protocol.RuleRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	grants, badGrant := dfs.ParseGrants(request.Grants)
	// A valid rule has either a group or a subject, so the concatenation is whichever of the two is set.
	badMatch := dfs.CheckClaimValue("the group or the subject of a rule", request.Group+request.Subject)
	if err := cmp.Or(dfs.CheckProviderName(request.Provider), badGrant, badMatch); err != nil {
		return api.Reply{}, err
	}
	c.Subject = request.Provider
	rule := access.Rule{Group: request.Group, Subject: request.Subject, Grants: grants}
	command := &fsm.ChangeRule{Provider: request.Provider, Rule: rule, Revoke: request.Revoke}
	_, response, err := s.change(c, command, endTokensIfNeeded)
	return api.OK(response), err
}

// checkToken is a dry run of a login: it reports the key and the grants that a token would get, and changes nothing.
func (s *Security) checkToken(c *api.Request) (api.Reply, error) {
	var request protocol.CheckRequest
	if err := c.Decode(&request); err != nil {
		return api.Reply{}, err
	}
	p, err := s.provider(request.Provider)
	if err != nil {
		return api.Reply{}, err
	}
	c.Subject = p.Name
	verified, err := s.providers.Of(p).Verify(c.Context(), request.Token)
	if err != nil {
		return api.OK(protocol.CheckReply{Problem: dfs.MessageOf(err)}), nil
	}
	key, _, err := s.userFor(p, verified)
	reply := protocol.CheckReply{Claims: string(verified.Raw), Key: key.ID, Groups: p.NamedGroups(verified.Groups), Grants: dfs.FormatGrants(key.Grants)}
	if err == nil {
		reply.Groups = key.User.Groups // if the token is older than the last login, the groups of that login count
		if len(key.Grants) == 0 {
			err = s.noRule(p, verified)
		}
	}
	if err != nil {
		reply.Problem = dfs.MessageOf(err)
	}
	return api.OK(reply), nil
}

// ProviderHealth returns the identity providers with their problems, or nil unless this NameNode leads.
func (s *Security) ProviderHealth() (all []health.Provider) {
	if !s.Leads() {
		return nil
	}
	for _, p := range s.allProviders() {
		all = append(all, health.Provider{Name: p.Name, Problem: s.providers.Of(p).Problem()})
	}
	return all
}

// probeProviders refreshes the providers' signing keys while this NameNode leads, until ctx ends.
func (s *Security) probeProviders(ctx context.Context) {
	var probes sync.WaitGroup
	_ = leader.Every(ctx, probeRound, func() { // ends only with ctx
		all := s.allProviders()
		s.providers.Retain(all)
		if !s.Leads() {
			return
		}
		for _, p := range all {
			if remote := s.providers.Of(p); remote.StartProbe() {
				probes.Go(func() { _ = remote.Probe(ctx) }) // remote.Problem reports the error later
			}
		}
	})
	probes.Wait()
	s.providers.Retain(nil) // release all providers
}
