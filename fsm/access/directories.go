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

// PrepareLogin returns the directories to make for a login with some grants, of a user whose key is
// stored. It notes that they, and those that exist, are never to be made again.
func (k *Keys) PrepareLogin(id dfs.KeyID, grants []dfs.Grant, exists func(dfs.Path) bool) (missing []dfs.Path) {
	key := *k.Get(id)
	stored, found := k.providers.Get(key.User.Provider)
	if !found {
		return nil
	}
	p := *stored
	var personal []string // forgets those that no rule names any more
	for _, rule := range p.Rules {
		for _, template := range rule.Grants {
			g, err := grantFor(template, id)
			if err != nil || !g.Right.OnPaths() || g.Right == dfs.RightRead { // only writers need a directory
				continue
			}
			shared := sharedPart(template.Path)
			granted := slices.Contains(grants, g)
			sharedBefore := slices.Contains(stored.prepared, shared.String())
			personalBefore := slices.Contains(key.prepared, g.Path.String())
			deleted := personalBefore || sharedBefore && !exists(shared) // then it is not made again
			if granted && !deleted && !exists(g.Path) {
				missing = append(missing, g.Path)
			}
			if granted {
				p.prepared = withText(p.prepared, shared.String())
			}
			if g.Path != shared && (personalBefore || granted && !deleted) { // a personal one that has existed, or will
				personal = withText(personal, g.Path.String())
			}
		}
	}
	key.prepared = personal
	k.byID.Set(id, &key)
	k.providers.Set(p.Name, &p)
	return missing
}

// PrepareRule follows a change of a provider's rules. A directory that an operator has just granted is
// wanted, so the next login makes it if it is missing now.
func (k *Keys) PrepareRule(provider string, granted []dfs.Grant, exists func(dfs.Path) bool) {
	stored, found := k.providers.Get(provider)
	if !found {
		return
	}
	p := *stored
	p.prepared = nil
	for _, rule := range p.Rules {
		for _, g := range rule.Grants {
			if !g.Right.OnPaths() || g.Right == dfs.RightRead {
				continue
			}
			shared := sharedPart(g.Path)
			anew := slices.Contains(granted, g)
			if exists(shared) || !anew && slices.Contains(stored.prepared, shared.String()) { // a new grant forgets the deletion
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
