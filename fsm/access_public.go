package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// What is public, and how public access blocks cover the grants to dfs.Anonymous.

// IsPublic tells whether a policy, an ACL or a grant opens a bucket, or a part of it, to everybody, and no public
// access block prevents that. The second result tells whether the ACLs of single objects could make them public.
func (s *State) IsPublic(bucket dfs.Path) (public, objects bool) {
	scopes := s.scopesOf(bucket)
	block := access.BlockOf(scopes)
	hasObjectACLs := slices.ContainsFunc(scopes, func(scope access.Scope) bool { return scope.Bucket.ObjectACLs() })
	objects = hasObjectACLs && !block.IgnorePublicAcls
	for _, scope := range scopes {
		byPolicy := scope.Bucket.Policy.Public() && !block.RestrictPublicBuckets
		byACL := scope.Bucket.ACL.Public() && !block.IgnorePublicAcls
		if byPolicy || byACL {
			return true, objects
		}
	}
	return s.publicByGrant(bucket), objects
}

// publicByGrant tells whether a grant to dfs.Anonymous lets everybody read a bucket, or a path in it.
func (s *State) publicByGrant(bucket dfs.Path) bool {
	everybody, _ := s.As(access.Caller{Key: dfs.Anonymous}) // cannot fail for the anonymous caller
	if everybody.Rights.May(dfs.RightRead, bucket) {
		return true
	}
	grants := orZero(s.keys.Get(dfs.Anonymous)).Grants
	return slices.ContainsFunc(grants, func(g dfs.Grant) bool {
		readsInside := g.Right == dfs.RightRead && g.Path.Within(bucket)
		return readsInside && everybody.Rights.May(dfs.RightRead, g.Path) // May also applies the blocks
	})
}

// withBlocks adds the rules of level 13 to rights: public access blocks cover the grants to dfs.Anonymous, and owning
// an object is not enough to change its ACL.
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
