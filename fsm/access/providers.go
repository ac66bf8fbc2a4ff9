package access

import (
	"math"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/fsm/internal/document"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// Bounds of identity providers.
const (
	maxProviders = 8
	MaxRules     = 256 // of all providers together
)

// Provider is an OpenID Connect provider. It is never changed, only replaced.
type Provider struct {
	dfs.ProviderSettings
	ClientSecret Sealed // zero for none
	Generation   uint64 // log index of the entry that brought the settings
	Rules        []Rule
	prepared     []string // the shared directories of its rules that have existed; see directories.go
}

// Rule gives grants to the users in a group, or else to those whose subject matches a pattern.
type Rule struct {
	Group, Subject string
	Grants         []dfs.Grant // their paths may contain userVariable
}

func (r *Rule) matches(user *dfs.FederatedUser) bool {
	if r.Group != "" {
		return slices.Contains(user.Groups, r.Group)
	}
	return matchesPattern(r.Subject, user.Subject)
}

// matchesPattern tells whether text matches a pattern. The only wildcard is *, which matches any text.
func matchesPattern(pattern, text string) bool {
	prefix, rest, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return pattern == text
	}
	// The text must begin with the part before the first star, contain the parts between the stars in order, and end
	// with the part after the last star.
	text, found := strings.CutPrefix(text, prefix)
	for found {
		var part string
		part, rest, hasStar = strings.Cut(rest, "*")
		if !hasStar {
			return strings.HasSuffix(text, part)
		}
		_, text, found = strings.Cut(text, part)
	}
	return false
}

// NamedGroups filters groups down to those that a rule of the provider names.
func (p *Provider) NamedGroups(groups []string) (named []string) {
	for _, rule := range p.Rules {
		if rule.Group != "" && slices.Contains(groups, rule.Group) {
			named = append(named, rule.Group)
		}
	}
	return named
}

// Providers returns all providers, sorted by name. They must not be changed.
func (k *Keys) Providers() []*Provider { return k.providers.Values() }

// Provider returns the provider with a name, which must not be changed. Errors: dfs.NotFound.
func (k *Keys) Provider(name string) (*Provider, error) {
	if p, found := k.providers.Get(name); found {
		return p, nil
	}
	return nil, dfs.Errorf(dfs.NotFound, "there is no identity provider %.40q; 'dfs admin oidc ls' lists them", name)
}

// SetProvider adds a provider, or replaces its settings and keeps its rules. If the issuer changes, the users from
// the old issuer lose their grants and their logins. Errors: dfs.Invalid, dfs.Exists, dfs.TooLarge.
func (k *Keys) SetProvider(p Provider) error {
	if err := dfs.CheckProviderName(p.Name); err != nil {
		return err
	}
	others := slices.DeleteFunc(k.Providers(), func(other *Provider) bool { return other.Name == p.Name })
	if len(others) >= maxProviders {
		return dfs.Errorf(dfs.TooLarge, "a cluster has at most %d identity providers", maxProviders)
	}
	for _, other := range others {
		if other.Issuer == p.Issuer && other.TokenAudience() == p.TokenAudience() {
			return dfs.Errorf(dfs.Exists, "provider %s has this issuer and this client ID or audience already", other.Name)
		}
	}
	if old, err := k.Provider(p.Name); err == nil {
		p.Rules = old.Rules
		p.prepared = old.prepared
	}
	if err := k.regrant(&p); err != nil {
		return err
	}
	k.providers.Set(p.Name, &p)
	k.endLoginsOfFormerUsers(&p)
	return nil
}

// RemoveProvider ends a provider, its rules, and the credentials of its users. Their keys stay without
// grants, so that nobody else gets their names. Errors: dfs.NotFound.
func (k *Keys) RemoveProvider(name string) error {
	if _, err := k.Provider(name); err != nil {
		return err
	}
	gone := &Provider{Name: name} // has no rules and no issuer, so its users lose all grants and logins below
	if err := k.regrant(gone); err != nil {
		return err
	}
	k.providers.Delete(name)
	k.endLoginsOfFormerUsers(gone)
	return nil
}

// endLoginsOfFormerUsers ends the temporary credentials of the users of p whose issuer is not p.Issuer.
func (k *Keys) endLoginsOfFormerUsers(p *Provider) {
	k.temporary.removeIf(func(t *Temporary) bool {
		user := k.Get(t.Key).User
		return user != nil && user.Provider == p.Name && user.Issuer != p.Issuer
	})
}

// ResealProvider stores a client secret encrypted with another secret of the cluster. It does nothing unless
// the stored text is still oldText.
func (k *Keys) ResealProvider(name, oldText string, secret Sealed) {
	if old, err := k.Provider(name); err == nil && old.ClientSecret.Text == oldText {
		p := *old
		p.ClientSecret = secret
		k.providers.Set(p.Name, &p)
	}
}

// ChangeRule adds the grants of change to the rule for its group or subject pattern, or revokes them. It creates and
// deletes the rule as needed, and updates the grants of all users at once. Errors: dfs.NotFound, dfs.Invalid,
// dfs.TooLarge.
func (k *Keys) ChangeRule(provider string, change Rule, revoke bool) error {
	old, err := k.Provider(provider)
	if err != nil {
		return err
	}
	bothOrNeither := (change.Group == "") == (change.Subject == "")
	if bothOrNeither || len(change.Grants) == 0 {
		return dfs.Errorf(dfs.Invalid, "a rule needs either a group or a pattern for subjects, and at least one grant")
	}
	p := *old
	p.Rules = slices.Clone(old.Rules)
	at := slices.IndexFunc(p.Rules, func(r Rule) bool { return r.Group == change.Group && r.Subject == change.Subject })
	if at < 0 {
		at = len(p.Rules)
		p.Rules = append(p.Rules, Rule{Group: change.Group, Subject: change.Subject})
	}
	grants := slices.Clone(p.Rules[at].Grants)
	for _, g := range change.Grants {
		switch {
		case revoke && !slices.Contains(p.Rules[at].Grants, g):
			return dfs.Errorf(dfs.NotFound, "provider %s has no rule that gives %s to %q; 'dfs admin oidc ls' lists them", provider, g, change.Group+change.Subject)
		case revoke:
			grants = slices.DeleteFunc(grants, func(other dfs.Grant) bool { return other == g })
		case !slices.Contains(grants, g):
			grants = append(grants, g)
		}
	}
	p.Rules[at].Grants = grants
	// Any grant lets a user sign in, so a rule that a revocation leaves with only dfs.AllUsers is deleted too.
	onlyAllUsersLeft := revoke && slices.Equal(grants, []dfs.Grant{dfs.AllUsers})
	if len(grants) == 0 || onlyAllUsersLeft {
		p.Rules = slices.Delete(p.Rules, at, at+1)
	}
	rulesAfter := k.countRules() - len(old.Rules) + len(p.Rules)
	if !grantsFit(grants) || rulesAfter > MaxRules {
		return dfs.Errorf(dfs.TooLarge, "a cluster has at most %d rules, each with %d grants and %d bytes of paths", MaxRules, maxGrants, maxGrantBytes)
	}
	if err := k.regrant(&p); err != nil {
		return err
	}
	k.providers.Set(p.Name, &p)
	return nil
}

func (k *Keys) countRules() (count int) {
	for _, p := range k.Providers() {
		count += len(p.Rules)
	}
	return count
}

// CodeProviders writes the section of the providers, or reads it into Keys that have none.
func (k *Keys) CodeProviders(x *document.Coder) {
	const name = "identity_providers"
	if !x.Optional(name, k.providers.Len() > 0) {
		return
	}
	document.Records(x, name, slices.Values(k.Providers()), (*Provider).code, func(p *Provider) error {
		if _, twice := k.providers.Set(p.Name, p); twice {
			return document.ErrTwice
		}
		return dfs.CheckProviderName(p.Name)
	})
}

func (p *Provider) code(x *document.Coder) {
	for x.Fields() {
		document.Text(x, "name", &p.Name)
		document.Number(x, "generation", &p.Generation, math.MaxUint64)
		document.Text(x, "issuer", &p.Issuer)
		document.SomeText(x, "client_id", &p.ClientID)
		document.SomeText(x, "sealed", &p.ClientSecret.Text)
		document.SomeText(x, "sealed_by", &p.ClientSecret.By)
		document.SomeText(x, "audience", &p.Audience)
		document.SomeText(x, "ca", &p.CA)
		document.SomeText(x, "jwks", &p.JWKS)
		codeTexts(x, "scopes", "scope", &p.Scopes)
		document.Text(x, "name_claim", &p.NameClaim)
		document.Text(x, "groups_claim", &p.GroupsClaim)
		document.Int(x, "max_ttl_s", &p.MaxTTLSeconds)
		document.SomeBool(x, "trust_email", &p.TrustEmail)
		document.List(x, "rules", &p.Rules, (*Rule).code)
		codeTexts(x, "prepared", "path", &p.prepared)
	}
}

func (r *Rule) code(x *document.Coder) {
	grants := dfs.FormatGrants(r.Grants) // a snapshot has them as text, which is parsed below when reading
	for x.Fields() {
		document.SomeText(x, "group", &r.Group)
		document.SomeText(x, "subject", &r.Subject)
		codeTexts(x, "grants", "grant", &grants)
	}
	if !x.Reads() {
		return
	}
	var err error
	if r.Grants, err = dfs.ParseGrants(grants); err != nil {
		x.Fail(err)
	}
}
