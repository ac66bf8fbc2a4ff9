package fsm

import (
	"fmt"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// identity makes a command about providers, their users, or temporary credentials.
func (d *driver) identity(s *State) Command {
	name, group := fmt.Sprint("p", d.rng.IntN(2)), fmt.Sprint("g", d.rng.IntN(2))
	secret := access.Sealed{Text: "x", By: s.policy.InUse()}
	wanted := NewTemporary{ID: dfs.TemporaryID(d.rng.IntN(16)), Expires: s.clock + 1}
	rule := access.Rule{Group: group, Grants: []dfs.Grant{{Right: dfs.RightWrite, Path: d.path(1)}}}
	login := &LogIn{Provider: name, Claims: access.Claims{Subject: string(d.keyID()), Name: "n", Groups: []string{group}}, Key: "k0", Secret: secret, Credential: wanted}
	if p, err := s.Provider(name); err == nil {
		if key, err := s.UserFor(p, login.Claims); err == nil {
			login.Generation, login.Key = p.Generation, key.ID
		}
	}
	all := []Command{
		&SetProvider{dfs.ProviderSettings{Name: name, Issuer: group, ClientID: name}, secret}, &RemoveProvider{name}, &ResealProvider{name, "x", secret},
		&ChangeRule{name, rule, false}, &ChangeRule{name, rule, d.chance(2)}, login, login,
		&AssumeRole{wanted}, &EndTemporary{wanted.ID}, &ExpireTemporary{[]dfs.TemporaryID{wanted.ID}}, &DisableKey{d.keyID(), d.chance(4)},
	}
	return all[d.rng.IntN(len(all))]
}
