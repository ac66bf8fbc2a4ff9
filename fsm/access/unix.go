package access

import (
	"slices"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// What keys have for the sake of private files. Package fsm has the check.

func (k *Key) passesAll() bool { return dfs.PassesAll(k.grants()) }

// AllUsers tells whether nothing is closed to the caller. A maker can read the secrets of its keys, so those pass
// everything only while it does. What dfs.Anonymous has counts only for callers without a key.
func (r Rights) AllUsers() bool {
	if r.id == dfs.Anonymous {
		return r.public.passesAll()
	}
	return r.admin || r.own.passesAll() && (r.own.Maker == "" || r.maker.passesAll())
}

// UnixUser returns that of the caller's key, which must not be changed; nil for none.
func (r Rights) UnixUser() *dfs.UnixUser {
	if r.own == nil {
		return nil
	}
	return r.own.Unix
}

// OwnerName returns the dfs.AttrOwnerKey of the caller. It has the maker, because any maker can choose a name
// that has become free.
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

// GrantAllUsers is the upgrade to private files. Those that exist name no key, so all keys and rules go on passing
// them. So do callers without a key if something is published: by a grant, or as shared says.
func (k *Keys) GrantAllUsers(shared bool) {
	with := func(grants []dfs.Grant) []dfs.Grant { return append(slices.Clip(grants), dfs.AllUsers) }
	for _, old := range k.All() {
		if key := *old; key.User == nil && key.ID != dfs.Anonymous && dfs.NeedsAllUsers(key.ID, dfs.FormatGrants(key.Grants)) {
			key.Grants = with(key.Grants)
			k.byID.Set(key.ID, &key)
		}
	}
	if shared || slices.ContainsFunc(k.Get(dfs.Anonymous).grants(), func(g dfs.Grant) bool { return g.Right == dfs.RightRead }) {
		_ = k.Change(dfs.Anonymous, nil, []dfs.Grant{dfs.AllUsers}) // it counts toward no limit
	}
	for _, old := range k.Providers() {
		p := *old
		p.Rules = slices.Clone(p.Rules)
		for i := range p.Rules {
			p.Rules[i].Grants = with(p.Rules[i].Grants)
		}
		_ = k.regrant(&p) // likewise
		k.providers.Set(p.Name, &p)
	}
}
