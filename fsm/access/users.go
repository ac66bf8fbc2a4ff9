package access

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A federated user is a key with a User. Its grants are always what the rules of its provider give
// it: whatever changes rules or groups computes them anew, so that authorization knows no rules.

// userVariable, in the path of a rule's grant, stands for the name of the user's key.
const userVariable = "{user}"

// Claims is what a provider has said of a user, after verification.
type Claims struct {
	Subject, Name string
	Groups        []string
	Issued        uint64 // Unix milliseconds; 0 for a token that does not say
	Live          bool   // the provider has just been asked, so these are newer than all that are recorded
	GroupsUnknown bool   // the token is silent about them, and the provider may tell them elsewhere
}

// grantsFor returns the union of the rules that match a user. Errors: dfs.TooLarge, dfs.Invalid.
func (p *Provider) grantsFor(id dfs.KeyID, user *dfs.FederatedUser) (grants []dfs.Grant, err error) {
	for _, rule := range p.Rules {
		if user.Issuer != p.Issuer || !rule.matches(user) {
			continue
		}
		for _, g := range rule.Grants {
			if g.Path, err = dfs.ParsePath(strings.ReplaceAll(g.Path.String(), userVariable, string(id))); err != nil {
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

// regrant gives all users of a provider what its rules say, or changes nothing.
func (k *Keys) regrant(p *Provider) error {
	var changed []Key
	for _, old := range k.All() {
		if old.User == nil || old.User.Provider != p.Name {
			continue
		}
		grants, err := p.grantsFor(old.ID, old.User)
		if err != nil {
			return err
		}
		if !slices.Equal(grants, old.Grants) {
			key := *old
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
	if id, err := dfs.ParseKeyID(plain); err == nil && k.Get(id) == nil {
		return id, nil
	}
	cleaned := strings.Map(func(r rune) rune {
		if _, err := dfs.ParseKeyID("a" + string(r)); err != nil {
			return '-'
		}
		return r
	}, plain)
	sum := sha256.Sum256([]byte(user.Issuer + "\x00" + user.Subject))
	for _, bytes := range []int{4, 8, 16} { // somebody may have chosen the short form as their name
		suffix := "-" + hex.EncodeToString(sum[:bytes])
		id := dfs.KeyID(cleaned[:min(len(cleaned), dfs.MaxNodeIDLength-len(suffix))] + suffix)
		if k.Get(id) == nil {
			return id, nil
		}
	}
	return "", dfs.Errorf(dfs.Exists, "all names for the key of %.80q are taken; ask an operator", plain)
}

// UserFor returns the key that a login leaves, without changing anything. A new key has generation 0
// and no secret. It has no grants if no rule matches. Errors: dfs.Forbidden for a user who is
// disabled or has groups about which the claims are silent, dfs.Exists, dfs.TooLarge, dfs.Invalid.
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
	switch {
	case claims.GroupsUnknown && key.User != nil && len(key.User.Groups) > 0:
		return key, dfs.Errorf(dfs.Forbidden, "the token has no claim %q, so it does not show that %s is still in the groups of the last login; "+
			"sign in with 'dfs login --oidc', or have the provider put that claim into its ID tokens", p.GroupsClaim, key.ID)
	case claims.GroupsUnknown:
		user.Groups = nil
	case claims.Live:
		key.GroupsAt = max(claims.Issued, key.GroupsAt+1)
	case claims.Issued < key.GroupsAt && key.User != nil:
		user.Groups = key.User.Groups
	default:
		key.GroupsAt = claims.Issued
	}
	key.User = user
	key.Grants, err = p.grantsFor(key.ID, user)
	return key, err
}

// LogIn stores a key from UserFor, with a temporary credential unless that is nil. Another generation
// ends the earlier credentials. Errors: dfs.OverQuota, dfs.Conflict.
func (k *Keys) LogIn(key Key, t *Temporary) error {
	old := k.Get(key.ID)
	if old == nil && k.byID.Len() >= maxKeys {
		return dfs.Errorf(dfs.OverQuota, "a cluster has at most %d keys, and each user is one; ask an operator to remove some", maxKeys)
	}
	if t != nil {
		t.Key = key.ID
		if err := k.temporary.admit(t, false); err != nil {
			return err
		}
	}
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
	if p, missing := k.Provider(key.User.Provider); missing == nil {
		key.Grants, err = p.grantsFor(key.ID, key.User)
	}
	return err
}
