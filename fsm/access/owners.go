package access

import (
	"strings"

	"github.com/dfs-go/dfs-go/internal/dfs"
)

// SameOwners tells whether two paths have the same owners: every grant of dfs.RightOwn, to a key or by a
// provider's rule, either covers both paths or overlaps neither.
func (k *Keys) SameOwners(one, other dfs.Path) bool {
	var grants []dfs.Grant
	for _, key := range k.All() {
		grants = append(grants, key.Grants...)
	}
	for _, provider := range k.Providers() {
		for _, rule := range provider.Rules {
			grants = append(grants, rule.Grants...)
		}
	}
	oneNames, otherNames := one.Names(), other.Names()
	sharedDepth := commonPrefix(oneNames, otherNames)
	for _, g := range grants {
		owned := g.Path.Names()
		// A grant that is no deeper than the common ancestor covers both paths or neither.
		if g.Right != dfs.RightOwn || len(owned) <= sharedDepth {
			continue
		}
		if mayOverlap(owned, oneNames) || mayOverlap(owned, otherNames) {
			return false
		}
	}
	return true
}

func commonPrefix(one, other []string) (length int) {
	for length < min(len(one), len(other)) && one[length] == other[length] {
		length++
	}
	return length
}

// mayOverlap tells whether a path can lie in that of a grant, or the other way round. A name with userVariable may
// stand for any name.
func mayOverlap(granted, path []string) bool {
	for i := range min(len(granted), len(path)) {
		if granted[i] != path[i] && !strings.Contains(granted[i], userVariable) {
			return false
		}
	}
	return true
}
