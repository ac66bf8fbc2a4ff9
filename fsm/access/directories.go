package access

import (
	"slices"
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A login makes the directories in which its user may write, but each only once: a directory that has existed
// and is missing now was deleted or moved. So from level 10 on, the state remembers which have existed, in the
// fields called prepared. For a rule with the path /home/{user}, the provider remembers the shared part, /home,
// and each user's key remembers its personal directory below that.

// sharedPart returns the directory above the first userVariable in a rule's path, or else that path.
func sharedPart(path dfs.Path) dfs.Path {
	for strings.Contains(path.String(), userVariable) {
		path = path.Parent()
	}
	return path
}

// needsDirectory tells whether a login makes the directory of a grant: it does for a right on paths other than read.
func needsDirectory(g dfs.Grant) bool { return g.Right.OnPaths() && g.Right != dfs.RightRead }

// PrepareLogin returns the directories to make for a login that has the given grants. The user's key must be stored.
// It records these directories, and the granted directories that exist, so that no later login makes them again.
func (k *Keys) PrepareLogin(id dfs.KeyID, grants []dfs.Grant, exists func(dfs.Path) bool) (missing []dfs.Path) {
	key := *k.Get(id)
	stored, found := k.providers.Get(key.User.Provider)
	if !found {
		return nil
	}
	p := *stored
	wasDeleted := func(shared dfs.Path) bool {
		return slices.Contains(stored.prepared, shared.String()) && !exists(shared)
	}
	var personal []string // the new key.prepared, without the directories that no rule names any more
	for _, rule := range p.Rules {
		for _, template := range rule.Grants {
			g, err := grantFor(template, id)
			if err != nil || !needsDirectory(g) {
				continue
			}
			shared := sharedPart(template.Path)
			granted := slices.Contains(grants, g)
			if granted {
				p.prepared = withText(p.prepared, shared.String())
			}
			preparedBefore := slices.Contains(key.prepared, g.Path.String())
			prepareNow := granted && !preparedBefore && !wasDeleted(shared)
			if prepareNow && !exists(g.Path) {
				missing = append(missing, g.Path)
			}
			isPersonal := g.Path != shared
			if isPersonal && (preparedBefore || prepareNow) {
				personal = withText(personal, g.Path.String())
			}
		}
	}
	key.prepared = personal
	k.byID.Set(id, &key)
	k.providers.Set(p.Name, &p)
	return missing
}

// PrepareRule recomputes which shared directories a provider remembers, after a change of its rules. If the directory
// of a grant in granted, which an operator has just given, is missing, the provider forgets that it has existed. So
// the next login makes it.
func (k *Keys) PrepareRule(provider string, granted []dfs.Grant, exists func(dfs.Path) bool) {
	stored, found := k.providers.Get(provider)
	if !found {
		return
	}
	p := *stored
	p.prepared = nil
	for _, rule := range p.Rules {
		for _, g := range rule.Grants {
			if !needsDirectory(g) {
				continue
			}
			shared := sharedPart(g.Path)
			justGranted := slices.Contains(granted, g)
			staysRemembered := !justGranted && slices.Contains(stored.prepared, shared.String())
			if exists(shared) || staysRemembered {
				p.prepared = withText(p.prepared, shared.String())
			}
		}
	}
	k.providers.Set(p.Name, &p)
}

// withText adds a text to a sorted set, without changing the slice that it is given.
func withText(set []string, text string) []string {
	at, there := slices.BinarySearch(set, text)
	if there {
		return set
	}
	return slices.Insert(slices.Clip(set), at, text)
}
