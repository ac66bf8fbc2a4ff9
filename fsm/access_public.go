package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// What is public, and how public access blocks cover the grants to dfs.Anonymous.

// IsPublic tells whether a policy, an ACL or a grant opens a bucket, or a part of it, to everybody,
// and no public access block prevents that. Objects tells whether the ACLs of single objects can do so.
func (s *State) IsPublic(bucket dfs.Path) (public, objects bool) {
	scopes := s.scopesOf(bucket)
	block := access.BlockOf(scopes)
	objects = !block.IgnorePublicAcls && slices.ContainsFunc(scopes, func(scope access.Scope) bool { return scope.Bucket.ObjectACLs() })
	for _, scope := range scopes {
		if scope.Bucket.Policy.Public() && !block.RestrictPublicBuckets || scope.Bucket.ACL.Public() && !block.IgnorePublicAcls {
			return true, objects
		}
	}
	everybody, _ := s.As(access.Caller{Key: dfs.Anonymous}) // it needs no key
	return everybody.Rights.May(dfs.RightRead, bucket) || slices.ContainsFunc(orZero(s.keys.Get(dfs.Anonymous)).Grants, func(g dfs.Grant) bool {
		return g.Right == dfs.RightRead && g.Path.Within(bucket) && everybody.Rights.May(dfs.RightRead, g.Path)
	}), objects
}

func (s *tables) withBlocks(rights access.Rights) access.Rights {
	if s.level < dfs.Level012 {
		return rights
	}
	return rights.WithBlocks(publicBlocks{s}).WithGuardedACLs()
}

// publicBlocks is the access.Blocks of a state. What lies in a snapshot is evaluated as its original.
type publicBlocks struct{ state *tables }

func (p publicBlocks) Restricts(path dfs.Path) bool {
	return access.BlockOf(p.state.scopesOf(originalOf(path))).RestrictPublicBuckets
}

func (p publicBlocks) RestrictsBelow(dir dfs.Path) bool {
	dir = originalOf(dir)
	for id := range p.state.buckets.Restricted {
		if path := p.state.pathOfDirectory(id); !path.IsZero() && path.Within(dir) {
			return true
		}
	}
	return false
}
