package access

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// This file has the Unix identities of keys, and the grant dfs.AllUsers, which gives access to private files.
// Package fsm checks the permissions.

// passesAll tells whether a grant of the key, which may be nil, exempts it from the permissions of private files.
func (k *Key) passesAll() bool { return dfs.PassesAll(k.grants()) }

// AllUsers tells whether the caller may bypass the permissions of private files. A maker can read the secrets
// of the keys that it has made, so those keys bypass permissions only while the maker does. The grants of
// dfs.Anonymous count only for callers without a key.
func (r Rights) AllUsers() bool {
	if r.id == dfs.Anonymous {
		return r.public.passesAll()
	}
	if r.admin {
		return true
	}
	if !r.own.passesAll() {
		return false
	}
	return r.own.Maker == "" || r.maker.passesAll()
}

// UnixUser returns the Unix identity of the caller's key, which must not be changed; nil for none.
func (r Rights) UnixUser() *dfs.UnixUser {
	if r.own == nil {
		return nil
	}
	return r.own.Unix
}

// OwnerName returns the dfs.AttrOwnerKey of the caller. It includes the maker's name, because any maker can
// reuse the name of a removed key.
func (r Rights) OwnerName() string {
	if r.own != nil && r.own.Maker != "" {
		return string(r.own.Maker + "/" + r.id)
	}
	return string(r.id)
}

// SetUnixUser gives a key an identity, or for nil removes it. Errors: dfs.NotFound.
func (k *Keys) SetUnixUser(id dfs.KeyID, user *dfs.UnixUser) error {
	old := k.Get(id)
	if old == nil || id == dfs.Anonymous {
		return noKey(id)
	}
	key := *old
	key.Unix = user
	k.byID.Set(id, &key)
	return nil
}

// GrantAllUsers is the upgrade to the level with private files. Existing files name no owning key, so keys and
// rules get dfs.AllUsers in order to keep their access. Callers without a key get it too if something is
// public: dfs.Anonymous has a read grant, or hasOpenBuckets says that a bucket may allow them something.
func (k *Keys) GrantAllUsers(hasOpenBuckets bool) {
	withAllUsers := func(grants []dfs.Grant) []dfs.Grant { return append(slices.Clip(grants), dfs.AllUsers) }
	for _, old := range k.All() {
		if old.User != nil || old.ID == dfs.Anonymous {
			continue // handled below; users get the grant from the rules
		}
		if dfs.NeedsAllUsers(old.ID, dfs.FormatGrants(old.Grants)) {
			key := *old
			key.Grants = withAllUsers(key.Grants)
			k.byID.Set(key.ID, &key)
		}
	}
	isRead := func(g dfs.Grant) bool { return g.Right == dfs.RightRead }
	if hasOpenBuckets || slices.ContainsFunc(k.Get(dfs.Anonymous).grants(), isRead) {
		_ = k.Change(dfs.Anonymous, nil, []dfs.Grant{dfs.AllUsers}) // cannot fail: the grant counts toward no limit
	}
	for _, old := range k.Providers() {
		p := *old
		p.Rules = slices.Clone(p.Rules)
		for i := range p.Rules {
			p.Rules[i].Grants = withAllUsers(p.Rules[i].Grants)
		}
		_ = k.regrant(&p) // cannot fail, for the same reason
		k.providers.Set(p.Name, &p)
	}
}
