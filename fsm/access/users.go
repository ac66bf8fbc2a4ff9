package access

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
	"github.com/dfs-go/dfs-go/internal/iam"
)

// A federated user signs in through an identity provider, and is stored as a Key whose User is set. Its grants
// are always what the rules of its provider give its groups: whatever changes rules or groups computes them
// anew. So a request normally needs no rule. The exception is a credential with other groups than its key; see
// keyOf.

// userVariable, in the path of a rule's grant, stands for the name of the user's key.
const userVariable = "{user}"

// Claims is what a provider has said of a user, after verification.
type Claims struct {
	Subject, Name string
	Groups        []string
	Issued        uint64 // Unix milliseconds; 0 for a token that does not say
	Live          bool   // the provider has just been asked, so these are newer than all that are recorded
	GroupsUnknown bool   // the token has no claim for groups; the provider may tell them elsewhere

	Profile *Profile // from level 9 on
}

// Profile is the rest of what a provider has said.
type Profile struct {
	Name, Email   string
	EmailVerified bool
	GroupsOmitted bool       // running logins keep their groups; only leaders of 0.8.0 set it
	ForPolicies   iam.Claims // never empty: it has the subject
}

// grantsFor returns the union of the rules that match a user. Errors: dfs.TooLarge, dfs.Invalid.
func (p *Provider) grantsFor(id dfs.KeyID, user *dfs.FederatedUser) (grants []dfs.Grant, err error) {
	for _, rule := range p.Rules {
		if user.Issuer != p.Issuer || !rule.matches(user) {
			continue
		}
		for _, g := range rule.Grants {
			if g, err = grantFor(g, id); err != nil {
				return nil, err
			}
			if !slices.Contains(grants, g) {
				grants = append(grants, g)
			}
		}
		if !grantsFit(grants) {
			return nil, dfs.Errorf(dfs.TooLarge, "the rules of provider %s give %s more than %d grants or %d bytes of paths; grant a directory above them", p.Name, id, maxGrants, maxGrantBytes)
		}
	}
	return grants, nil
}

// grantFor fills in userVariable. Errors: dfs.Invalid.
func grantFor(g dfs.Grant, id dfs.KeyID) (_ dfs.Grant, err error) {
	if strings.Contains(g.Path.String(), userVariable) {
		g.Path, err = dfs.ParsePath(strings.ReplaceAll(g.Path.String(), userVariable, string(id)))
	}
	return g, err
}

// groupsOf returns the groups that a credential of a user has. own is true if the credential has groups of its
// own, and false if it has the present groups of its key.
func groupsOf(t *Temporary, key *Key) (groups []string, own bool) {
	switch {
	case t.ofWorkload():
		return t.Token.Groups, true
	case t.Generation < key.EarlierUntil: // it was issued before the key got its present groups
		return key.EarlierGroups, true
	}
	return key.User.Groups, false
}

// keyOf returns the key of a credential, with the groups and grants that this credential has.
// Errors: dfs.TooLarge or dfs.Invalid, if later rules give it more than a key can have.
func (k *Keys) keyOf(t *Temporary, stored *Key) (_ *Key, err error) {
	if stored.User == nil {
		return stored, nil
	}
	groups, own := groupsOf(t, stored)
	p, found := k.providers.Get(stored.User.Provider)
	if !own || !found || slices.Equal(groups, stored.User.Groups) {
		return stored, nil
	}
	key := stored.withGroups(groups)
	key.Grants, err = p.grantsFor(key.ID, key.User)
	return &key, err
}

// KeysOf returns the key of each credential, with the groups and grants that this credential has. They
// must not be changed.
func (k *Keys) KeysOf(credentials []*Temporary) []*Key {
	known := make(map[string]*Key) // many credentials are alike, and each would go through all rules
	keys := make([]*Key, len(credentials))
	for i, t := range credentials {
		stored := k.Get(t.Key)
		if stored.User == nil {
			keys[i] = stored
			continue
		}
		groups, _ := groupsOf(t, stored)
		kind := fmt.Sprintf("%s %q", t.Key, groups)
		if known[kind] == nil {
			known[kind], _ = k.keyOf(t, stored) // a credential that is refused has no grants
		}
		keys[i] = known[kind]
	}
	return keys
}

// withGroups returns a copy of a user's key, whose grants have yet to be computed.
func (k *Key) withGroups(groups []string) Key {
	key, user := *k, *k.User
	user.Groups = groups
	key.User = &user
	return key
}

// GrantsToSignedIn returns what a rule gives to the users who have a credential that it matches.
func (k *Keys) GrantsToSignedIn(provider string, rule Rule) (grants []dfs.Grant) {
	seen := make(map[dfs.KeyID]bool)
	k.temporary.byID.Scan(func(_ dfs.TemporaryID, t *Temporary) bool {
		key := k.Get(t.Key)
		if seen[key.ID] || key.User == nil || key.User.Provider != provider || key.Disabled {
			return true
		}
		groups, _ := groupsOf(t, key)
		if !rule.matches(&dfs.FederatedUser{Subject: key.User.Subject, Groups: groups}) {
			return true
		}
		seen[key.ID] = true
		for _, g := range rule.Grants {
			if g, err := grantFor(g, key.ID); err == nil { // else keyOf refuses the credential
				grants = append(grants, g)
			}
		}
		return true
	})
	return grants
}

// regrant gives all users of a provider what its rules say, or changes nothing.
func (k *Keys) regrant(p *Provider) error {
	var changed []Key
	for _, old := range k.All() {
		if old.User == nil || old.User.Provider != p.Name {
			continue
		}
		key := k.classified(p, *old)
		grants, err := p.grantsFor(key.ID, key.User)
		if err != nil {
			return err
		}
		if key.User != old.User || !slices.Equal(grants, old.Grants) {
			key.Grants = grants
			changed = append(changed, key)
		}
	}
	for _, key := range changed {
		k.byID.Set(key.ID, &key)
	}
	return nil
}

func (k *Keys) findUser(user *dfs.FederatedUser) (found *Key) {
	k.byID.Ascend(dfs.KeyID(user.Provider+"."), func(id dfs.KeyID, key *Key) bool {
		if u := key.User; u != nil && u.Provider == user.Provider && u.Issuer == user.Issuer && u.Subject == user.Subject {
			found = key
		}
		return found == nil && strings.HasPrefix(string(id), user.Provider+".")
	})
	return found
}

// nameUser returns a free name for a new user: PROVIDER.NAME, or else a cleaned form with a hash.
func (k *Keys) nameUser(user *dfs.FederatedUser, name string) (dfs.KeyID, error) {
	plain := user.Provider + "." + name
	if id, err := dfs.ParseKeyID(plain); err == nil && k.isFreeFor(user, id) {
		return id, nil
	}
	cleaned := strings.Map(func(r rune) rune {
		if _, err := dfs.ParseKeyID("a" + string(r)); err != nil { // tests r as a later character of an ID
			return '-'
		}
		return r
	}, plain)
	sum := sha256.Sum256([]byte(user.Issuer + "\x00" + user.Subject))
	for _, bytes := range []int{4, 8, 16} { // somebody may have chosen the short form as their name
		suffix := "-" + hex.EncodeToString(sum[:bytes])
		id := dfs.KeyID(cleaned[:min(len(cleaned), dfs.MaxNodeIDLength-len(suffix))] + suffix)
		if k.isFreeFor(user, id) {
			return id, nil
		}
	}
	return "", dfs.Errorf(dfs.Exists, "all names for the key of %.80q are taken; ask an operator", plain)
}

// UserFor returns the key that a login leaves, with the groups and grants of its credential, and changes
// nothing. A new key has generation 0 and no secret. It has no grants if no rule matches. Errors:
// dfs.Forbidden for a user who is disabled or has groups about which the claims are silent, dfs.Exists,
// dfs.TooLarge, dfs.Invalid.
func (k *Keys) UserFor(p *Provider, claims Claims) (key Key, err error) {
	user := &dfs.FederatedUser{Provider: p.Name, Issuer: p.Issuer, Subject: claims.Subject, Groups: p.NamedGroups(claims.Groups)}
	if old := k.findUser(user); old != nil {
		key = *old
	} else {
		key.Root = dfs.Root
		key.ID, err = k.nameUser(user, claims.Name)
	}
	if err != nil {
		return Key{}, err
	}
	if key.Disabled {
		return key, dfs.Errorf(dfs.Forbidden, "user %s is disabled; ask an operator", key.ID)
	}
	if key.User != nil {
		user.UserDetails = key.User.UserDetails
	}
	user.Workload = k.perToken && p.Audience != ""
	switch {
	case user.Workload: // each token has its own groups; see workloads.go
	case claims.GroupsUnknown && key.User != nil && len(key.User.Groups) > 0:
		return key, dfs.Errorf(dfs.Forbidden, "the token has no claim %q, so it does not show that %s is still in the groups of the last login; "+
			"sign in with 'dfs login --oidc', or have the provider put that claim into its ID tokens", p.GroupsClaim, key.ID)
	case claims.GroupsUnknown: // the user had no groups, and gets none
		user.Groups = nil
	case claims.Live: // fresh from the provider, so these groups replace the stored ones
		key.GroupsAt = max(claims.Issued, key.GroupsAt+1)
		if claims.Profile == nil || !claims.Profile.GroupsOmitted {
			key.EarlierGroups, key.EarlierUntil = nil, 0
		}
	case claims.Issued < key.GroupsAt && key.User != nil: // an old token must not bring old groups back
		user.Groups = key.User.Groups
	default: // the token is the newest, so its groups hold for all credentials
		key.GroupsAt = claims.Issued
		key.EarlierGroups, key.EarlierUntil = nil, 0
	}
	if claims.Profile != nil && !user.Workload {
		claims.Profile.describe(user)
	}
	key.User = user
	key.Grants, err = p.grantsFor(key.ID, user)
	return key, err
}

// describe copies the name and the email address into user. Where the profile lacks one, the earlier value
// stays.
func (p *Profile) describe(user *dfs.FederatedUser) {
	if p.Name != "" {
		user.Name = p.Name
	}
	if p.Email != "" {
		user.Email, user.EmailVerified = p.Email, p.EmailVerified
	}
}

// LogIn stores a key from UserFor, with a temporary credential unless that is nil. Another generation
// ends the earlier credentials. Errors: dfs.OverQuota, dfs.Conflict.
func (k *Keys) LogIn(key Key, t *Temporary) (err error) {
	old := k.Get(key.ID)
	switch {
	case old != nil || k.hasCapacityFor(&key): // the key exists or fits
	case key.isWorkload():
		return dfs.Errorf(dfs.OverQuota, "a cluster has at most %d workloads that have a credential or own something; "+
			"wait until credentials have expired, or ask an operator to remove some of those that 'dfs admin key ls' lists", maxWorkloads)
	default:
		return dfs.Errorf(dfs.OverQuota, "a cluster has at most %d keys, and each user is one; ask an operator to remove some", maxKeys)
	}
	if key.isWorkload() {
		if key, err = k.moveGroups(key, t); err != nil {
			return err
		}
	}
	if t != nil && k.perToken {
		key = key.withGroups(key.User.Groups)
		key.User.LastLogin = dfs.TimeOfMillis(t.Created)
	}
	if t != nil {
		t.Key = key.ID
		if err := k.temporary.admit(t, false); err != nil {
			return err
		}
	}
	// All checks have passed, and the changes begin.
	if old != nil && old.Generation != key.Generation {
		k.temporary.removeIf(func(t *Temporary) bool { return t.Key == key.ID })
	}
	k.byID.Set(key.ID, &key)
	if t != nil {
		k.temporary.add(t)
	}
	return nil
}

// prepareRestoredUser gives the key of another cluster's user the grants that it has here.
func (k *Keys) prepareRestoredUser(key *Key) (err error) {
	if key.Maker != "" || dfs.CheckProviderName(key.User.Provider) != nil || !strings.HasPrefix(string(key.ID), key.User.Provider+".") {
		return dfs.Errorf(dfs.Invalid, "key %s cannot be a user of provider %.40q", key.ID, key.User.Provider)
	}
	if other := k.findUser(key.User); other != nil {
		return dfs.Errorf(dfs.Exists, "the user of key %s has key %s here", key.ID, other.ID)
	}
	key.Grants = nil
	if key.isWorkload() {
		*key = key.withGroups(nil)
	}
	if p, missing := k.Provider(key.User.Provider); missing == nil { // without its provider, a user has no grants
		*key = k.classified(p, *key)
		key.Grants, err = p.grantsFor(key.ID, key.User)
	}
	return err
}
