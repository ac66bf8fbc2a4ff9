package access

import (
	"math"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// From level 9 on, the users of a provider with an audience are workloads. Many jobs share a subject, and
// so a key, while their tokens differ. The key therefore has no groups, and each credential has those of
// its own token. Workloads have their own limits in the tables, and their keys are removed when they are idle.

// UseTokenRights turns on the rules of level 9. It makes workloads of the users that earlier levels have stored.
func (k *Keys) UseTokenRights() {
	if k.perToken {
		return
	}
	k.perToken = true
	for _, p := range k.Providers() {
		_ = k.regrant(p) // fewer groups give no more grants than these keys have
	}
}

func (k *Key) isWorkload() bool { return k != nil && k.User != nil && k.User.Workload }

// classified returns the key of a user as that of a workload or of a person, whichever its provider is for.
// The credentials of a key that becomes a workload keep the groups that they have now.
func (k *Keys) classified(p *Provider, key Key) Key {
	workload := p.Audience != ""
	if !k.perToken || key.User.Issuer != p.Issuer || key.User.Workload == workload {
		return key
	}
	key.EarlierGroups, key.EarlierUntil = nil, 0
	if len(key.User.Groups) > 0 {
		key.EarlierGroups, key.EarlierUntil = key.User.Groups, math.MaxUint64 // whatever their generation
	}
	key = key.withGroups(nil)
	key.User.Workload, key.GroupsAt = workload, 0
	return key
}

// moveGroups gives the groups of a workload's token to its credential, which may be nil, and returns the key without.
func (k *Keys) moveGroups(key Key, t *Temporary) (Key, error) {
	p, err := k.Provider(key.User.Provider)
	if err != nil {
		return Key{}, err
	}
	if t != nil {
		token := IssuedFor{Workload: true, Groups: key.User.Groups}
		if t.Token != nil {
			token.Claims = t.Token.Claims
		}
		t.Token = &token
	}
	key = key.withGroups(nil)
	key.Grants, err = p.grantsFor(key.ID, key.User)
	return key, err
}

func (k *Keys) countWorkloads() (count int) {
	k.byID.Scan(func(_ dfs.KeyID, key *Key) bool {
		if key.isWorkload() {
			count++
		}
		return true
	})
	return count
}

// hasCapacityFor tells whether a new key fits. One kind may be above its limit, after a provider has changed its kind.
func (k *Keys) hasCapacityFor(key *Key) bool {
	all := k.byID.Len()
	switch {
	case all < min(maxKeys, maxWorkloads): // neither kind can be full, so nothing need be counted
		return true
	case all >= maxKeys+maxWorkloads:
		return false
	case key.isWorkload():
		return k.countWorkloads() < maxWorkloads
	}
	return all-k.countWorkloads() < maxKeys
}

// restoreGrace is how long a workload from an archive is kept unless the table is full: a week, in milliseconds.
// It looks idle at first, because the buckets and files that it owns are restored later than its key.
const restoreGrace = 7 * 24 * 60 * 60 * 1000

// IdleWorkloads returns, by ID, the workloads that have no credential, have made no key, and have nothing that an
// admin has set. They must not be changed.
func (k *Keys) IdleWorkloads(clock int64) (idle []*Key) {
	workloads := k.countWorkloads()
	if workloads == 0 {
		return nil
	}
	needed := make(map[dfs.KeyID]bool)
	for _, key := range k.All() {
		needed[key.Maker] = true
	}
	for _, c := range k.Credentials() {
		needed[c.Key] = true
	}
	for _, key := range k.All() {
		_, signedIn := k.temporary.perKey.Get(key.ID)
		justRestored := key.Restored != 0 && clock-key.Restored < restoreGrace && workloads < maxWorkloads
		if key.isWorkload() && !signedIn && !needed[key.ID] && !justRestored && !key.Disabled && key.Policy.Policy == nil && key.Unix == nil {
			idle = append(idle, key)
		}
	}
	return idle
}

// RemoveIdle removes a key that IdleWorkloads has just returned.
func (k *Keys) RemoveIdle(key *Key) { k.byID.Delete(key.ID) }

// PersonalPaths returns the paths that rules set aside for a user with {user}, whatever its groups are.
func (k *Keys) PersonalPaths(key *Key) (paths []dfs.Path) {
	p, found := k.providers.Get(key.User.Provider)
	if !found {
		return nil
	}
	for _, rule := range p.Rules {
		for _, g := range rule.Grants {
			if !strings.Contains(g.Path.String(), userVariable) {
				continue
			}
			if g, err := grantFor(g, key.ID); err == nil { // else there is nothing at it
				paths = append(paths, g.Path)
			}
		}
	}
	return paths
}
