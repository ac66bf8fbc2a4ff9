package fsm

import (
	"slices"

	"github.com/dfs-go/dfs-go/fsm/access"
	"github.com/dfs-go/dfs-go/fsm/tree"
	"github.com/dfs-go/dfs-go/internal/codec"
	"github.com/dfs-go/dfs-go/internal/dfs"
)

// A workload is a program, such as a CI job, that signs in through an identity provider, and gets a key at its first
// login. This file removes such keys once they are unused.

// maxRemovedWorkloads is how many one RemoveIdleWorkloads removes.
const maxRemovedWorkloads = 1024

// workloadsLevelIf is the tailLevel of a command that may use a field of dfs.WorkloadsLevel.
func workloadsLevelIf(needed bool) uint64 {
	if needed {
		return dfs.WorkloadsLevel
	}
	return MinLevel
}

// RemoveIdleWorkloads removes the keys of workloads that have no credential and own nothing. The result
// counts them, and says whether there are more.
type RemoveIdleWorkloads struct{}

func (*RemoveIdleWorkloads) code(*codec.Coder) {}

func (*RemoveIdleWorkloads) apply(tx *transaction) (Result, error) {
	keys := tx.removableWorkloads(maxRemovedWorkloads)
	for _, key := range keys {
		tx.keys.RemoveIdle(key)
	}
	return Result{Count: len(keys), More: len(keys) == maxRemovedWorkloads}, nil
}

// HasIdleWorkloads tells whether RemoveIdleWorkloads would remove any.
func (s *State) HasIdleWorkloads() bool { return len(s.removableWorkloads(1)) > 0 }

// removableWorkloads returns up to limit idle workload keys. It leaves out a key whose name something still refers
// to, because another subject could get that name after the removal.
func (s *tables) removableWorkloads(limit int) (keys []*access.Key) {
	idle := s.keys.IdleWorkloads(s.clock)
	if len(idle) == 0 {
		return nil
	}
	named, personal := s.keysInUse()
	for _, key := range idle {
		if named[string(key.ID)] || s.hasPersonalFiles(key) || s.hasPersonalObjects(key, personal) {
			continue
		}
		if keys = append(keys, key); len(keys) == limit {
			break
		}
	}
	return keys
}

// keysInUse returns the keys that hold a lease or that the settings of a bucket name, and the buckets
// whose policy gives each key a prefix.
func (s *tables) keysInUse() (named map[string]bool, personal []uint64) {
	named = make(map[string]bool)
	for _, l := range s.leases.Values() {
		named[string(l.Key)] = true
	}
	for id, b := range s.buckets.All {
		named[b.Owner] = true
		for _, g := range b.ACL.Grants {
			named[g.Grantee] = true
		}
		for _, name := range b.Policy.NamedKeys() {
			named[name] = true
		}
		if len(b.Policy.PersonalPrefixes("any")) > 0 { // any key name will do, to see whether there are such prefixes
			personal = append(personal, id)
		}
	}
	return named, personal
}

// hasPersonalFiles tells whether there is a file at or below a path that a rule names with {user}.
func (s *tables) hasPersonalFiles(key *access.Key) bool {
	return slices.ContainsFunc(s.keys.PersonalPaths(key), func(path dfs.Path) bool {
		n, err := s.tree.Lookup(path)
		if err != nil {
			return false
		}
		inside, _ := s.tree.Usage(n)
		return !n.Directory || inside.Files > 0
	})
}

// hasPersonalObjects tells whether one of some buckets has an object that its policy names with ${aws:username}.
func (s *tables) hasPersonalObjects(key *access.Key, buckets []uint64) bool {
	for _, id := range buckets {
		bucket := s.pathOfDirectory(id)
		if bucket.IsZero() {
			continue // it is in the trash
		}
		for _, prefix := range s.buckets.Get(id).Policy.PersonalPrefixes(string(key.ID)) {
			found := false
			query := tree.ObjectQuery{Prefix: prefix, Versions: true}
			more, err := s.tree.ListObjects(bucket, query, func(tree.Object) bool {
				found = true
				return false
			})
			if err == nil && (found || more != nil) {
				return true
			}
		}
	}
	return false
}
